package voters

// SlotMaster returns the ID that the connected server has in its cluster; "" if no inspection has shown one.
func (v *Voter) SlotMaster() string { return v.slot.shard.id }
