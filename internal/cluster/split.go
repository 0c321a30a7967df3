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
// internal/model/cluster_split.go shows that two owners then take a server of every shard in each half, if no server reaches both.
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

// MayHaveSuccessor returns whether the master with this view may have been replaced although enough other masters name it. v was parsed
// from nodes.
//
// A master that has confirmed a successor can fail over to a replica that has not heard of it, and so still names the old master. But
// the old master hears from nobody who knows, or it would step down. So, with three or more shards, all of these show in its own view:
//
//  1. One of its replicas is silent.
//  2. Enough masters are silent to confirm that replica, and some of them have been replaced since.
//  3. One of the silent masters still has slots. Without this condition, dead servers that nobody has removed would stop the locks of a
//     cluster in which every shard has a master.
//
// The loss of a zone that leaves enough masters for an election looks like this only if a former master is dead too. Further failovers
// within the partition can hide the second or the third sign: docs/cluster.md has that limit.
func (v View) MayHaveSuccessor(nodes string) bool {
	var replicas, masters, replaced int // that are silent
	for r := range rows(nodes) {
		switch {
		case !r.isSilent():
		case r.master == v.Self:
			replicas++
		case r.ownsSlots():
			masters++
		case r.has("master"):
			replaced++
		}
	}
	return replicas > 0 && replaced > 0 && masters > 0 && masters+replaced >= (len(v.Masters)+1)/2
}
