// Package nodeurl reads nodes as people write them, for Open and for the command.
package nodeurl

import "github.com/redis/go-redis/v9"

// Node is one entry of a list of nodes. Exactly one of its pointers is set.
type Node struct {
	Server   *redis.Options
	Sentinel *redis.FailoverOptions
	Cluster  *redis.ClusterOptions
	Votes    int // of a cluster; 0 if its URL does not say
}
