// Package node is the transport. A [Node] sends requests to one Redis server, and answers each of
// them exactly once. A [Set] is all nodes of a pool.
//
//	Submit --> renewals --+
//	       --> releases --+--> batches in flight --> verifier --> Handler.Answered
//	       --> acquires --+           |
//	                                  +--> no answer --> token in doubt --> undo list --> released later
//
// Renewals leave first and have room of their own in the window, so no number of callers costs a
// held lock.
//
// # Late answers and dials
//
// An answer is late after a node timeout, 250 ms by default, from when its batch was written; or
// after up to two, while the server keeps answering earlier ones. A node is needed if the others
// that vote, and whose last answers came in time, are no quorum; or if a round under way would fail
// without it.
//
// What one pool does about a fault, a thousand do at the same instant. A server that spends its
// time on handshakes which nobody waits for never recovers. Hence five rules:
//
//  1. A round waits for a late node only while that is needed, and then for 3 s or a quarter of the
//     TTL. So a short stall fails no call, and a minority sets no pace (lateness).
//  2. A late answer costs no connection. A node that can be spared is skipped until it answers
//     in time. Its connection is closed only when an answer is outstanding for 3 s (link). The next
//     one is unproven until it has answered a call of a script, which a pause of writes holds up
//     although handshakes succeed. Until then the node stays skipped, even if it is needed.
//  3. One replacement is dialled beside a silent connection, which a NAT may have forgotten: after
//     0.5 to 1 s, sooner for a short TTL, and only if a request wants a needed node. Whichever
//     answers first is used. Then there is none for 10 s, unless the network was at fault: the new
//     one was used, or its handshake was prompt and the old one has caught up. The exceptions of
//     rule 4 apply, too. A lookup may serve as a replacement (replacer). A replacement is
//     unproven, too, and gives way only to another server: no request begins its wait a third time.
//  4. A dial that may have reached the server is neither abandoned nor doubled (package dial).
//     After a failure the pause grows randomly to 2 s, unless the dial has cost no server a
//     handshake. While a renewal is overdue, no pause is longer than 250 ms (dial.Backoff).
//     Periodic dials are spread randomly, and only ever come earlier (lookups).
//  5. A needed node whose connection is cut redials for 250 ms before its requests fail, and any
//     other for 30 ms (Node.dialFailed).
//
// What a node knows of its server is outdated once this process has stood still. Calls then wait
// for a new connection, also if a needed node was down (Node.replaceSilent).
//
// # A request that timed out
//
// When a node is skipped or goes down:
//
//  1. Replies that have arrived are delivered. Every other request, in flight or queued, is
//     answered with protocol.NoAnswer. Only a release is sent again, in step 5.
//  2. Submit fails requests at once, until the server answers again.
//  3. The server may still apply the request, whose bytes can wait in a socket buffer. But a
//     request that can create a key carries its latest second on the server's clock, after which
//     the script refuses it. If the connection ends without the answer, the token is in doubt until
//     then (sender.fail).
//  4. The node does not release that token by itself, because the lock may be held on the other
//     nodes. The caller submits a release when its acquire has failed or its lock has ended.
//  5. A release goes on the undo list if it fails, or if its token is in doubt. It is repeated
//     until the server has run it after the latest second, or the keys have expired (undoer). If
//     the server moves to another node, the list follows it (ledger).
//  6. An acquire that is denied for a token on the undo list is sent again, behind the release of
//     that token (sender.askAgain).
//
// The request is part of a round, which asks all nodes the same question (lease.Round). The round
// counts this node as silent, which is no evidence against the lock, and succeeds if enough others
// agree. If too few answer, an acquire is rolled back: TryLock returns ErrNoQuorum, and Lock tries
// again after a pause. The watchdog repeats a renewal until the lock's deadline, and Unlock returns
// ErrNotReleased. Either way, a node that may have created the keys gets a release when the lock
// ends.
//
// A round leaves timeouts to this package, which alone can tell a silent server from a reply that
// was not read yet. It counts a node as silent by itself (Round.Expire) in two cases: after a
// quarter of the TTL, if that is less than the node would get; and, in case a user's connection
// hangs, after the TTL or 30 s, whichever is less, but no sooner than two node timeouts. A grant
// that comes after the verdict does not change it, but still counts for the margin and the deadline
// of a held lock.
//
// Two other failures send a request once more, ahead of the queues. If the connection breaks, the
// unanswered requests are resent in their order on a new one, and their tokens are in doubt. If the
// server refuses a whole call (NOSCRIPT, NOPERM), each request is resent in a call of its own,
// behind the script if that was missing. NOSCRIPT may follow a broken connection. Even then at most
// two copies can run.
//
// # Goroutines and their state
//
// Node.Run writes to the connection and makes all decisions. It alone uses the node's voters.Voter,
// and these parts. A part may call the parts above it, but never the Node:
//
//	health     what the operator was told
//	link       the connection, its state, and the dial that may bring the next
//	sender     requests between queue and answer, with its parts: inFlight, encoder, verifier, serverClock, trial, yielder and pacer
//	member     whether the quorum needs the node
//	admission  takes the node out of the rounds, and lets a skipped node back in
//	chooser    whether a new connection is better than the old one
//	lookups    when to dial to see whether that still works, and where it leads
//	replacer   when to dial beside a silent connection
//	lateness   when to wait for a late connection, and when to skip it
//	census     when a hash slot asks the cluster for its master
//
// Other goroutines only read their atomic fields, or close the socket. They reach Run through
// these:
//
//	mailbox      of one node: its queues, its undo list, and whether it is down or closing
//	throttle     of the group: keeps fast nodes from running ahead of the quorum
//	quorum       of the group: which nodes answer in time, and whose turn it is to leave the rounds
//	identities   of the group: which node speaks for which server
//	ledger       of the group: releases for servers that have left their node
//
// Each connection has a goroutine that reads replies and wakes Run (package wire). Connections are
// made by goroutines of package dial. A subscriber and a Session have their own connections, and
// run on their callers' goroutines.
//
// # Mutexes
//
// A goroutine that holds a mutex on the left may take those on its right, one at a time:
//
//	identities.mu --> mailbox.mu, or the mutex of voters.Voters (in Voters.ExpectConnection)
//	ledger.mu     --> mailbox.mu
//	mailbox.mu    --> whatever Events.UndoPending takes
//
// Expect and UndoPending are the only calls out that are made under a mutex of this package, and
// must not call a node. None is held during I/O, other events, other calls of the voters, or a call
// of a Handler. Submit may call Handler.Answered before it returns, so its caller must not hold a
// mutex that the handler takes. The mutexes of packages wire and dial are leaves.
package node
