// Package sim runs the library against model servers in virtual time, and checks its promises. See docs/verification.md.
//
// A seed decides a plan, from which run builds a world: nodes on hosts of their own or in a cluster, and clients with their machines, pools
// and links. Then workers draw calls while the nemesis draws faults, or a scenario directs both. Calls go through client.with, which shows
// each step to the checker.
package sim
