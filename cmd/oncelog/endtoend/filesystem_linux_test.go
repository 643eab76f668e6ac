package endtoend

import (
	"slices"
	"strings"
	"testing"
)

func TestWarningAboutUnreliableLocks(t *testing.T) {
	t.Parallel()
	onFUSE, _ := faultyServer(t) // Its data directory does not exist before the server starts.
	local := newServerProcess(t)
	for server, want := range map[*serverProcess]bool{onFUSE: true, local: false} {
		server.stop()
		warned := slices.ContainsFunc(server.logs.lines, func(line string) bool {
			return strings.Contains(line, `"WARN"`) && strings.Contains(line, "file locks may not work")
		})
		if warned != want {
			t.Errorf("%s: warned: %t, want %t", server.data, warned, want)
		}
	}
}
