package voters

// Lapse is Abstention.
func (v *Voter) Lapse() Abstention { return v.Abstention() }

// Lapse is Abstention.
type Lapse = Abstention
