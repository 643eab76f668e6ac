//go:build unix

package endtoend

import (
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestMinIOPausedWriterWakesUp(t *testing.T) {
	const silence = 10 * time.Second
	p := newStoreInMinIO(t)
	old := p.startWriter()
	next := p.startStandby("--take-over-after", silence.String())
	l := startBlindLoad(t, old, next)
	l.await(100)

	old.freeze()
	paused := time.Now()
	awaitResponse(t, next.url+"/readyz", "200 ")
	t.Logf("the takeover took the silence and %v", (time.Since(paused) - silence).Round(time.Millisecond))
	l.await(100)
	if _, err := next.client.AppendBatch(t.Context(), blindTopic, 0, producer.BatchOptions{IdempotencyKey: "1-0"}, textBatch("1-0")); err != nil {
		t.Errorf("the new writer does not know a record of the old one: %v", err)
	}
	next.createTopic("later", 1, openapi.TopicConfig{})

	// The old writer does not know this topic, but must not claim that it does not exist.
	answer := make(chan string, 1)
	go func() { answer <- fetchText(old.url + "/topics/later") }()
	l.await(50)
	old.thaw()
	if got := <-answer; strings.Contains(got, "unknown-topic") {
		t.Errorf("the replaced writer responded with %s, want no unknown-topic", got)
	}
	if code := old.exitCode(); code != exitFailure || !strings.Contains(old.logs.tail(3), "taken over") {
		t.Errorf("the replaced writer exited with code %d, want a failure that reports the takeover\n%s",
			code, old.logs.tail(10))
	}

	// Its journal has records that the bucket never got. It drops them, follows, and leads again after a clean stop.
	old.launch()
	awaitResponse(t, old.url+"/readyz", "is a standby")
	next.stop()
	l.await(100)
	l.check(old)
}
