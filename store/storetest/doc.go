// Package storetest is the conformance test suite that every storage engine must pass.
//
// [Run] uses a store.Engine only through its interfaces, so the same tests apply to store/memory, store/bolt,
// store/kafka and an engine accessed over HTTP. A [Factory] opens and restarts the engine, and [Traits]
// describes its limitations.
//
// [Cases] runs the scripted tests in testdata, which cover the sequence checks for idempotent producers,
// against any target that responds as the HTTP API does. [Run] also runs them directly against the engine.
//
// Start reading at factory.go, which lists the groups of tests, and env.go, which has the shared helpers and
// assertions. Most other files test one feature each. The randomized tests are in model.go, which compares an
// engine with store/memory, and linearizability.go.
package storetest
