package defaults

import "time"

// The library's defaults, and how long after the event a slow commit lands.
const (
	ttl   = 30 * time.Second
	grace = 5 * time.Second
	late  = time.Second
)

// A row has a cell for each call of the kinds that it names, on each of the call's databases.
type row struct {
	work  work
	event event
	wants wants
}

type wants map[kind]want

type want struct {
	result result        // of the first owner's call
	free   time.Duration // from the event until the second owner begins, at most
}

// The end of the caller's ctx reaches the function of Do after a grace, and that of Lead at once.
// Interrupted work causes a lock delay of up to a grace, unless fencesql makes the next owner wait.
// Work that outlasts Close keeps it for a TTL.
var table = []row{
	{slowCommit, nothing, wants{plain: {ok, late}, leader: {ok, late}, fenced: {ok, late}}},
	{slowCommit, hangUp, wants{plain: {ok, late}, leader: {canceled, grace}, fenced: {ok, late}}},
	{slowCommit, deadline, wants{plain: {ok, late}, leader: {timedOut, grace}, fenced: {ok, late}}},
	{slowCommit, sigterm, wants{plain: {ok, late}, leader: {canceled, grace}, fenced: {ok, late}}},
	{slowCommit, ownTimeout, wants{plain: {timedOut, grace}, leader: {timedOut, grace}, fenced: {ok, late}}},
	{slowCommit, hangUpInside, wants{plain: {canceled, grace}, leader: {canceled, grace}, fenced: {ok, late}}},
	{slowCommit, closePool, wants{plain: {canceled, grace}, leader: {canceled, grace}, fenced: {ok, ttl}}},
	{slowCommit, closePool, wants{manual: {failed, ttl}}}, // Unlock has no connection any more
	{slowCommit, hastyShutdown, wants{plain: {canceled, grace}, leader: {canceled, grace}, fenced: {ok, ttl}}},
	{slowCommit, shutdown, wants{plain: {ok, late}, leader: {canceled, grace}, fenced: {ok, late}, inner: {ok, late}}},
	{slowCommit, maxHold, wants{plain: {lost, grace}, leader: {lost, grace}, fenced: {lost, late}}},

	{slowerCommit, hangUp, wants{plain: {canceled, 2 * grace}, fenced: {ok, grace + late}}},

	{longJob, hangUp, wants{plain: {canceled, 2 * grace}, leader: {canceled, grace}, fenced: {canceled, grace}}},
	{longJob, deadline, wants{plain: {timedOut, 2 * grace}, leader: {timedOut, grace}, fenced: {timedOut, grace}}},
	{longJob, sigterm, wants{plain: {canceled, 2 * grace}, leader: {canceled, grace}, fenced: {canceled, grace}}},
	{longJob, ownTimeout, wants{plain: {timedOut, grace}, leader: {timedOut, grace}, fenced: {timedOut, 0}}},
	{longJob, hangUpInside, wants{plain: {canceled, grace}, leader: {canceled, grace}, fenced: {canceled, 0}}},
	{longJob, closePool, wants{plain: {canceled, grace}, leader: {canceled, grace}, fenced: {canceled, 0}}},
	{longJob, hastyShutdown, wants{plain: {canceled, grace}, fenced: {canceled, 0}}},
	{longJob, shutdown, wants{leader: {canceled, grace}, inner: {canceled, 2 * grace}}},
	{longJob, maxHold, wants{plain: {lost, grace}, leader: {lost, grace}, fenced: {lost, 0}}},

	{hungQuery, deadline, wants{plain: {timedOut, 2 * grace}, leader: {timedOut, grace}, fenced: {timedOut, grace}}},

	{quietLoop, hangUp, wants{fenced: {canceled, grace}}},
	{quietLoop, deadline, wants{fenced: {timedOut, grace}}},
	{quietLoop, sigterm, wants{fenced: {canceled, grace}}},
	{quietLoop, ownTimeout, wants{fenced: {timedOut, 0}}},
	{quietLoop, closePool, wants{fenced: {canceled, 0}}},
	{quietLoop, maxHold, wants{fenced: {lost, 0}}},
	{quietSavepoint, hangUp, wants{fenced: {canceled, grace}}},

	{orderlyStop, hangUp, wants{plain: {ok, grace}, leader: {ok, 0}}},
	{orderlyStop, sigterm, wants{leader: {ok, 0}}},
	{orderlyStop, closePool, wants{leader: {ok, 0}}},
	{orderlyStop, shutdown, wants{leader: {ok, 0}}},
}
