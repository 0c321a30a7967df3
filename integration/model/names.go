package main

import "fmt"

// namesModel is a holder whose three node names may lead to any of three servers, or nowhere, and a
// rival that reaches all servers. A name may change between any two requests.
type namesModel struct {
	attributes bool // a server's confirmation erases those that it gave under other names
}

const namesTTL = 3

// namesState has times as ticks that are left.
type namesState struct {
	key       [3]int8 // by server: the holder's
	confirmed [3]int8 // by node
	by        [3]int8 // by node: the server that has confirmed
	valid     int8
}

func namesRuns() []run {
	do := func(m namesModel) func(int) result {
		return func(limit int) result { return explore[namesState](m, limit) }
	}
	return []run{
		{name: "names", says: "one owner, wherever the names lead among the servers", do: do(namesModel{attributes: true})},
		{name: "names/counted-by-node", says: "one server confirms under two names in turn", convicted: true, do: do(namesModel{})},
	}
}

func (namesModel) initial() []namesState {
	full := [3]int8{namesTTL, namesTTL, namesTTL}
	return []namesState{{key: full, confirmed: full, by: [3]int8{0, 1, 2}, valid: namesTTL}}
}

func (m namesModel) next(s namesState, step func(string, namesState)) {
	if s.valid == 0 {
		return
	}
	later := s
	later.valid--
	for i := range s.key {
		later.key[i], later.confirmed[i] = max(0, s.key[i]-1), max(0, s.confirmed[i]-1)
	}
	step("time passes", later)
	for node := range s.confirmed {
		for server := range s.key {
			step(fmt.Sprintf("server %d answers for node %d", server, node), m.renew(s, node, int8(server)))
		}
	}
}

func (m namesModel) renew(s namesState, node int, server int8) namesState {
	for other := range s.confirmed {
		if other == node || m.attributes && s.by[other] == server {
			s.confirmed[other] = 0
		}
	}
	if s.key[server] > 0 { // a refill confirms nothing
		s.confirmed[node] = namesTTL
	}
	s.key[server], s.by[node] = namesTTL, server
	s.valid = max(s.valid, onTwoOfThree(s.confirmed))
	return s
}

func (namesModel) wrong(s namesState) string {
	if s.valid > 0 && onTwoOfThree(s.key) == 0 {
		return "two owners: the lock is valid, and a majority of the servers is free"
	}
	return ""
}

// onTwoOfThree returns the time that a majority has left.
func onTwoOfThree(t [3]int8) int8 { return max(min(t[0], t[1]), min(t[0], t[2]), min(t[1], t[2])) }
