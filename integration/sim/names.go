package sim

// misnaming lets a node's name lead to another node of the list, as when a pod's address is reused.
// That may cost its own vote only.
var misnaming = fault{"name leads to another node", 2, func(x *nemesis) bool {
	n, other, d := x.node(), pick(x.rng, x.w.nodes), x.spell()
	if other == n {
		return false
	}
	x.w.during(d, n.misname(other, x.links(n.host)))
	return true
}}

// misname breaks the node's connections. New ones over these links go to another server, until
// repair is called.
func (n *node) misname(other *node, links []*link) (repair func()) {
	for _, l := range links {
		n.w.logf("  ! for %s, %s leads to %s", l.c.name, n.name, other.name)
		l.astray.Store(l.c.links[other.index])
	}
	n.cut(n.now())
	return func() {
		for _, l := range links {
			l.astray.Store(nil)
		}
	}
}
