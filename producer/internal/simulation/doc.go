// Package simulation tests that nothing is lost or stuck when calls are slow, late or lost. It has only tests.
//
// One run has the real server on the real engine, a push, the Go producer, each kind of Go worker, and loops over
// Client.Read and Client.Scan. They share a bubble of [testing/synctest], in which minutes pass in a fraction of a second.
// Faults strike at the places marked ×:
//
//	producer ──×──┐
//	workers ───×──┼──► server ──×──► engine ◄──×── push ──► target
//	loops ─────×──┤
//	operator ─────┘
//
// The operator is the test itself. Its calls meet no faults, so it knows exactly what a trim or a seek has skipped.
//
// # A run
//
// A seed chooses the settings (settings_test.go) and the steps of a run, which has these parts:
//
//  1. The storm (storm_test.go) mixes records with faults, restarts, and what an operator does. Nothing has to move
//     meanwhile, but once it is over, all work must be done within a stated time. Some of its steps aim a burst of
//     different faults at one batch or lease (bursts_test.go).
//  2. A trial (trials_test.go) is one hardship that does not end, such as slow writes. Work must go on in spite of it.
//  3. With some seeds, the server goes back to an earlier copy of its directory (rollback_test.go).
//  4. The checks (checks_test.go) compare what is stored with what the producer, the handlers and the target have seen.
//
// # Running it
//
//	go test ./producer/internal/simulation                            # the first few seeds
//	go test ./producer/internal/simulation -seed 1000 -seeds 500      # seeds 1000 to 1499
//	go test ./producer/internal/simulation -seed 17 -count 20 -calls  # one seed, with every call among its steps
//
// A failure prints its seed and its steps. A seed fixes neither the order of goroutines nor the jitter of retries, so
// it may take several runs to fail again. The checks hold for every order: a rare failure is a rare bug.
package simulation
