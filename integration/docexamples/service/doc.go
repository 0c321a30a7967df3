// Package service tests the manual's snippets together, in one service with one pool.
//
// The service is the main function of Patterns (main_test.go) around the other snippets
// (app_test.go). The test binary runs it in two processes with default settings, on real servers
// and PostgreSQL, while clients send requests (load_test.go). The processes get SIGTERM at random
// moments, are deployed anew, move from best effort on one server to a quorum of three, and live
// through a restart of PostgreSQL (life_test.go). The database then shows whether anything was lost
// or repeated (audit_test.go).
package service
