// Package push delivers a consumer's records to a URL as webhooks, at least once. With a concurrency of 1, it
// preserves the order of each partition. With a higher concurrency, it preserves the order per record key, and
// a failing record blocks only its own key.
//
// This package is an implementation detail of oncelog, and can change in any release.
//
// A [Worker] is a member of the consumer, like a member of a Kafka consumer group. It leases partitions from a
// [Log], and posts their records to a [Target]. The Log is the storage engine in a server, and the HTTP API in
// oncelog forward. A [Guard] keeps a server's requests from reaching its private network. Start reading at
// worker.go, followed by pusher.go.
//
// # Scheduling
//
// Two types without goroutines or a clock decide what is sent next. Each partition's in-flight window (package
// window) chooses the record, and the push's adaptiveLimiter (limiter.go) decides whether a concurrency permit
// is available. Partitions with a record ready wait in the worker's run queue. Worker.scheduleRequests (schedule.go)
// serves that queue after every state change, and never blocks.
//
// # Goroutines
//
// The worker's goroutine claims partitions (worker_leases.go), and starts a partitionPusher for each lease. At
// concurrency 1, the same code runs with only one record in the window. A partitionPusher has these goroutines:
//
//   - The reader (pusher.go, pusher_read.go) fills the window, and waits for new records at the end of the
//     partition. It also shuts the pusher down.
//   - Each send loop (pusher_send.go) holds one permit. It loads and sends one record after another for 250 ms.
//   - The committer (pusher_lease.go) commits soon after any progress, and periodically to renew the lease. It
//     also writes pending dead letters (pusher_dead_letters.go).
//
// A record in backoff has no goroutine or timer of its own (backoff.go). Its failure history belongs to the
// worker (failures.go), and so survives a pause.
//
// # Locks
//
// No lock is held during an HTTP request, a call to the Log, or a callback in [Options]. Locks are acquired in
// this order:
//
//   - First Worker.mu, which guards the limiter, the run queue, the failure history and every partition's
//     window.
//   - Then pageCache.mu or Client.mu.
//   - Last the lock of the Log's memory budget, when a page is released.
//
// # Invariants
//
//   - No request starts after a pause, or while another worker may hold the lease. A pusher that shuts down
//     waits for its requests, commits, and only then releases the lease. The partition's next pusher waits for
//     that.
//   - A queued record does not keep its content in memory. It is sent from a page that was read at most 250 ms
//     ago (page_cache.go), so erasing a record stops its delivery even if it is already queued.
//   - Each partition has at most one commit in flight. Dead letters are written atomically with the commit of
//     their records' offsets.
//   - A failure counts towards dead-lettering only if the record may have caused it; see [Failure].
//   - No push can use up the request permits or the memory that all pushes of a server share
//     (shared_limits.go).
package push
