package testenv

import (
	"flag"
	"os"
	"testing"
)

const (
	allEnvVar  = "ONCELOG_TEST_ALL"
	longEnvVar = "ONCELOG_TEST_LONG"
)

// All reports whether to run the slow tests, which a plain go test leaves to the gate. That is the case if
// ONCELOG_TEST_ALL or ONCELOG_TEST_LONG is set, or if -run or -bench names what to run. Call it after flag.Parse.
//
// It always reads both variables, because go test caches a result under the variables that the tests have read.
func All() bool {
	variables := os.Getenv(allEnvVar) + os.Getenv(longEnvVar)
	patterns := flag.Lookup("test.run").Value.String() + flag.Lookup("test.bench").Value.String()
	return variables != "" || patterns != ""
}

// Slow skips a test that takes seconds, unless [All] is true.
func Slow(tb testing.TB) {
	tb.Helper()
	if !All() {
		tb.Skipf("this test takes seconds: name it with -run, or set %s=1", allEnvVar)
	}
}
