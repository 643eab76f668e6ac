package main

import (
	"net"
	"strings"
	"testing"
)

func TestDemoAvoidsATakenPort(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()

	got, err := findFreeAddress(t.Context(), taken.Addr().String())

	if err != nil || got == taken.Addr().String() || !strings.HasPrefix(got, "127.0.0.1:") {
		t.Errorf("findFreeAddress(%s) = %q, %v; want another port on the same host", taken.Addr(), got, err)
	}
}
