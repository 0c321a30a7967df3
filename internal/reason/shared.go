package reason

// AsideForGo is the pattern of what a message says only to a Go program: "(in Go, ...)" or "(or, in
// Go, ...)". The message must be whole without it, because the command leaves it out.
const AsideForGo = `\((?:or, )?in Go, [^()]*\)`

// Reasons that more than one package gives, or looks for with errors.Is.
const (
	Sentinel = Text("it is a Sentinel, not a master: give redis+sentinel://host:port?master_name=NAME (or, in Go, a client from redlock.NewFailoverClient)")

	NoWakeUps = Text("it cannot tell waiting calls when it is their turn, so they poll")

	UnexpectedReplicas = Text("it has replicas, but WithFailover(0) says that there are none, so a failover could let two owners in: " +
		"remove the replicas, or change that option: see docs/operations.md#changes")
)
