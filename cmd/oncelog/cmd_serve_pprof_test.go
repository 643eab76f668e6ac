package main

import (
	"strings"
	"testing"
)

// The test only parses the command line, and opens no socket.
func TestProfilesNeedALoopbackAddress(t *testing.T) {
	for address, valid := range map[string]bool{
		"127.0.0.1:6060": true, "127.0.0.2:0": true, "[::1]:6060": true, "localhost:6060": true,
		":6060": false, "0.0.0.0:6060": false, "[::]:6060": false, "192.0.2.1:6060": false,
		"localhost.example:6060": false, "6060": false, "127.0.0.1": false, "127.0.0.1:": false,
		"http://127.0.0.1:6060": false,
	} {
		_, _, err := parseLine("serve --insecure --pprof " + address)
		if (err == nil) != valid {
			t.Errorf("--pprof %s: got %v, want valid: %t", address, err, valid)
		}
		if want := "--pprof must be a loopback address"; err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("--pprof %s: got the error %q, want it to contain %q", address, err, want)
		}
	}
}
