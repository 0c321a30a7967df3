// Package topologies tests the library and the command on real replicas, Sentinels and Redis
// Clusters: every call, each kind of client, and the servers' settings. Their faults under load are
// presets of the harness.
package topologies
