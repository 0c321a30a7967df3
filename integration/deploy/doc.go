// Package deploy runs the files of docs/deploy on real servers, and restarts those under held locks. It uses a short TTL and restart
// guard. With REDLOCK_TEST_DEFAULTS=1 it sets no option or flag, and takes about five minutes. REDLOCK_TEST_RTT=70ms puts the servers at
// that round-trip time.
package deploy
