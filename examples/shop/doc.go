// Package shop has three tasks of a web shop: it sells one item to many buyers, rebuilds an expired
// cache entry once, and refuses a form that is sent twice. Each task is one file to copy.
package shop
