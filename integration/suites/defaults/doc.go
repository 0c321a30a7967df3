// Package defaults tests that the call without options is the safe one: under default settings, one
// ordinary event loses no update, cuts no work behind a nil, and repeats no job.
//
// One table crosses calls with events, on real Redis servers and on PostgreSQL, MariaDB and SQLite.
// In each cell a first owner transfers money: it reads balances and writes them back, so only the
// lock keeps the books right. The event finds it in the middle of its work, or with a COMMIT on the
// way that lands later. A second owner is waiting by then, and makes a transfer of its own.
//
// Each cell checks that the owners did not overlap, that no update is lost and no transfer is half
// booked, and that the first owner's result is true. A row says which error its calls return, and
// how soon after the event the second owner begins. A check of the books never gets a second try.
//
// To add a case, add a row to table_test.go. The calls, the events and the kinds of work that rows
// combine each have their own file. What does not fit two owners of one resource is in
// others_test.go, and short timeouts are in timeouts_test.go. The command's jobs have a table of
// their own in command_linux_test.go, and servers with Redis's defaults are in stock_test.go.
package defaults
