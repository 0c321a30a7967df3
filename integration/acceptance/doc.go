// Package acceptance tests the product as users get it: Pool.Do and the built redlock run hold locks on five real nodes through
// faults, while rivals keep trying. It uses a short TTL and restart guard. With REDLOCK_TEST_DEFAULTS=1 it sets no option or flag,
// and takes about four minutes.
package acceptance
