// Package locktest tests package redlock through its public API, on fake servers and in virtual time: a file for each feature.
package locktest
