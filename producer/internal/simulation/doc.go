// Package simulation is a randomized fault-injection test. It checks that no record is lost or stuck when calls
// are slow, delayed or dropped. The package contains only tests; start with simulation_test.go.
//
// Each run includes the real server and storage engine, a push (webhook delivery), the Go producer, each kind
// of Go worker, and readers that loop over Client.Read and Client.Scan. An importer, which is killed again
// and again, resumes its input with producer.WithResume, while its input changes and its topic grows. They share a
// [testing/synctest] bubble, in which minutes pass in a fraction of a second.
//
// Faults are injected at the points marked ×:
//
//	producer ──×──┐
//	importer ──×──┤
//	workers ───×──┼──► server ──×──► engine ◄──×── push ──► target
//	readers ───×──┤
//	operator ─────┘
//
// The operator is the test itself. No faults are injected into its calls, so it knows exactly which records a
// trim or a seek has skipped.
//
// # Phases of a run
//
// A seed determines the settings (settings_test.go) and the steps of a run, which has these phases:
//
//   - storm_test.go mixes records with random faults, restarts and operator actions. No progress is required
//     during this phase, but afterwards all work must finish within a time limit. Some steps aim a burst of
//     different faults at one batch or lease (bursts_test.go).
//   - trials_test.go applies one persistent fault, such as slow writes, and requires progress despite it.
//   - With some seeds, rollback_test.go restarts the server from an earlier copy of its data directory.
//   - checks_test.go compares the stored records with what the producer, the handlers and the push's target
//     have seen.
//
// near_server_test.go runs only a producer and the server, with stalls and deadlines of a few hundred milliseconds.
//
// # Running the simulation
//
//	go test ./producer/internal/simulation                            # the first few seeds
//	go test ./producer/internal/simulation -seed 1000 -seeds 500      # seeds 1000 to 1499
//	go test ./producer/internal/simulation -seed 17 -count 20 -calls  # one seed, logging every call as a step
//
// A failure prints its seed and its steps. A seed fixes neither goroutine scheduling nor retry jitter, so a
// failure may take several runs to reproduce. The checks must hold for every schedule, so even a rare failure
// is a real bug.
package simulation
