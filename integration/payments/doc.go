// Package payments runs four processes of examples/payments on five Redis servers and PostgreSQL. It cancels requests, pauses and kills
// processes and deletes lock keys, and then audits the books. A build without fencesql must fail that audit. The tests need Linux.
//
//	REDLOCK_TEST_DEFAULTS=1      the library's default TTL of 30 s instead of 1 s; takes a quarter of an hour, so add -timeout 1h
//	REDLOCK_PAYMENTS_TRANSFERS   how many transfers must get an outcome, at least; default 10 000
//	REDLOCK_PAYMENTS_SEED        chooses the transfers and the order of the faults; default: random, and logged
package payments
