// Package endtoend contains the tests that build the oncelog binary and run it as users do: with real files, signals
// and crashes, behind proxies, and together with browsers, Kafka and MinIO.
//
// Start reading at harness_test.go. It defines serverProcess, which most tests use to start and stop a server.
package endtoend
