package bucket

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/store/replica/internal/stall"
)

// A trickle is a reader and a transport that moves one byte per second.
type trickle struct{ io.Reader }

func (s trickle) Read(p []byte) (int, error) {
	time.Sleep(time.Second)
	return s.Reader.Read(p[:1])
}

func (trickle) RoundTrip(r *http.Request) (*http.Response, error) {
	_, err := io.ReadAll(trickle{r.Body})
	return &http.Response{Body: io.NopCloser(trickle{strings.NewReader("a slow answer")})}, err
}

func TestTransportReportsProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := stall.Limit(t.Context(), 5*time.Second)
		defer cancel()
		request, _ := http.NewRequestWithContext(ctx, http.MethodPut, "/", strings.NewReader("a slow request"))
		response, err := progressTransport{trickle{}}.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if _, err := io.ReadAll(response.Body); err != nil || ctx.Err() != nil {
			t.Errorf("a slow transfer got %v and the context's error %v, want neither", err, ctx.Err())
		}

		time.Sleep(5 * time.Second)
		if ctx.Err() == nil {
			t.Error("the context is still live after 5s without progress, want it cancelled")
		}
	})
}
