// Package recipes has adapters for other Go libraries, to be copied into a service. See
// docs/recipes.md.
package recipes
