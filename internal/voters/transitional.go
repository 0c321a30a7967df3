package voters

// NoMandate is StaleMaster.
func (v *Voter) NoMandate() error { return v.StaleMaster() }

// Lapse is Abstention.
func (v *Voter) Lapse() Abstention { return v.Abstention() }

// Lapse is Abstention.
type Lapse = Abstention
