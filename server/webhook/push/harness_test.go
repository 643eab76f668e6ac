package push

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

func target(t *testing.T, url string) *Target {
	t.Helper()
	target, err := NewTarget(openapi.PushRequest{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	return target
}

const (
	ms           = time.Millisecond
	second       = time.Second
	usualLatency = 200 * ms // the latency of a healthy simulated target
)
