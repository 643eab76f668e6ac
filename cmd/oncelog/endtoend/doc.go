// Package endtoend has the tests that build the command oncelog and start it as users do: with real files, signals and
// kills, behind proxies, and beside browsers, Kafka and MinIO. harness_test.go has the server that most of them use.
package endtoend
