package cluster

// maySplit returns whether the server that gave this reply to CLUSTER NODES may be in one of two halves that both serve. Such a server is
// no witness.
//
// A minority of the masters becomes a majority by a TAKEOVER, and then elects successors for the rest. The old masters still name each
// other, and with cluster-require-full-coverage no they go on serving. They cannot tell that from a crash of the other half. So a server
// abstains if both of these hold:
//
//  1. The silent servers are from enough shards to make a successor and its witnesses.
//  2. All servers of some shard are silent. Without this condition, the loss of a zone that has a server of each shard would stop all locks.
//
// internal/model/cluster_split.go shows that two owners then take a server of every shard in each half.
func maySplit(nodes string) bool {
	var masters []string
	silent, heard := map[string]bool{}, map[string]bool{} // shards, by the master's ID
	for r := range rows(nodes) {
		shard := r.id // a master without slots counts as one more: it may have been replaced in any shard
		switch {
		case r.has("slave"):
			shard = r.master
		case r.ownsSlots():
			masters = append(masters, r.id)
		case r.has("handshake"):
			continue
		}
		if r.isSilent() {
			silent[shard] = true
		} else {
			heard[shard] = true
		}
	}
	for _, shard := range masters {
		if !heard[shard] {
			return len(silent) > (len(masters)+1)/2
		}
	}
	return false
}
