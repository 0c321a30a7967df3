// Package cluster tests the library and the command on real Redis Clusters: every call, and faults under the history checker.
package cluster
