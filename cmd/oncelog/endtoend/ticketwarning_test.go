package endtoend

import (
	"net/http"
	"strings"
	"testing"
)

func TestServerWarnsOnceOfTicketsThatARestartEnds(t *testing.T) {
	t.Parallel()
	for warnings, flags := range [][]string{{"--secret-key-file", fileWith(t, strings.Repeat("k", 32))}, nil} {
		g := newServerProcess(t, newStoreInMockS3(t).serving(flags...)...)
		for range 2 {
			answer, err := http.Post(g.url+"/tickets", "application/json", strings.NewReader(`{"path":"/topics/t/records"}`))
			must(t, err)
			answer.Body.Close()
		}
		g.stop()
		if log := g.logs.tail(100); strings.Count(log, "tickets work only on this server") != warnings {
			t.Errorf("with %q, want %d warnings:\n%s", flags, warnings, log)
		}
	}
}
