package consumer_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

// An operator who reads that line looks for the record in the dead-letter topic.
func TestOnlyAStoredDeadLetterIsLogged(t *testing.T) {
	for name, c := range map[string]struct {
		beforeTransaction func(v *virtualServer) error
		wantLetters       int
	}{
		"stored": {func(*virtualServer) error { return nil }, 1},
		"its topic is closed": {func(v *virtualServer) error {
			_, err := v.CloseTopic(v.t.Context(), "out")
			return err
		}, 0},
		"the lease is lost": {func(v *virtualServer) error { return v.seek(v.t.Context(), 0, 1) }, 0},
	} {
		for _, concurrency := range []int{1, 4} {
			t.Run(fmt.Sprintf("%s, concurrency %d", name, concurrency), func(t *testing.T) {
				withVirtual(t, 1, func(t *testing.T, v *virtualServer) {
					log := logtest.Capture(t)
					v.send(0, "a")
					v.intercept(`"appends"`, func(r *http.Request, forward sendFunc) (*http.Response, error) {
						if err := c.beforeTransaction(v); err != nil {
							t.Error(err)
						}
						return forward(r)
					})

					settings := consumer.Consumer{Concurrency: concurrency, DeadLetterTopic: "out", MaxAttempts: 1}
					w := v.start(settings, func(context.Context, producer.Stored) error { return errors.New("sorry") })
					time.Sleep(time.Minute)
					_ = w.stop()

					letters, isLogged := len(v.records("out")), log.Contains("has become a dead letter")
					if letters != c.wantLetters || isLogged != (letters > 0) {
						t.Errorf("got %d dead letters, logged: %t; want %d, and a line only for a stored one",
							letters, isLogged, c.wantLetters)
					}
				})
			})
		}
	}
}
