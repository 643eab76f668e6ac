// Package push sends a consumer's records to a URL, at least once. With a concurrency of 1 it keeps the order of each
// partition. With a higher one it keeps the order of each record key, and a failing record holds up only its own key.
//
// A [Worker] is one more member of the consumer. It claims partitions from a [Log], which is the engine for a server and
// the HTTP API for oncelog forward, and posts their records to a [Target]. A [Guard] keeps a server's requests away from
// its own network.
//
// # Who decides
//
// Two types without goroutines or a clock decide what starts next. Each partition's window (package window) chooses the
// record, and the push's limit (limit.go) says whether there is a place for it. Whatever has a record ready stands in the
// worker's line, and Worker.schedule (schedule.go) serves that line after every change. It never waits.
//
// # Goroutines
//
// The worker's own goroutine claims one partition after another, and starts a lane for each lease. At concurrency 1 a
// lane opens only one record at a time, and is otherwise the same. It has these goroutines:
//
//   - The reader (lane.go, read.go) fills the window, and waits at the end of the partition. It also ends the lane.
//   - A turn (turn.go) has one place. It reads its record, sends it, and goes on with the next for a quarter of a second.
//   - The committer (lease.go) commits soon after any progress, and regularly to renew the lease. It also stores the dead
//     letters that are due (giveup.go).
//
// A record that waits for its retry has no goroutine and no timer of its own (delays.go). The worker remembers its
// failures (failures.go), so they outlast a pause.
//
// # Locks
//
// No lock is held during a request, a call to the log, or a callback of [Options]. They are taken in this order:
//
//  1. Worker.mu, which guards the limit, the line, the failures, and the window of every lane.
//  2. pageCache.mu, or Client.mu.
//  3. The lock of the log's memory, when a page is released.
//
// # Rules
//
//   - No request starts after a pause, or while another worker may have the lease. A lane that ends waits for its
//     requests, commits, and only then gives the lease back. The partition's next lane waits for that.
//   - A waiting record keeps no content. It is sent from a page that is at most a quarter of a second old (page.go), so
//     an erasure also stops records that the lane has already seen.
//   - Commits go one at a time. Dead letters are stored in the same commit that makes their records done.
//   - A failure counts towards a dead letter only if the record may have caused it; see [Failure].
//   - No push can take all of what the pushes of a server share (shares.go).
package push
