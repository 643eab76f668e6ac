package producer_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// answerEverythingWith replaces the server with a proxy that gives all requests the same response.
func (w *world) answerEverythingWith(status int, body string) {
	w.serve(http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) {
		out.WriteHeader(status)
		fmt.Fprint(out, body)
	}))
}

func wantRetryable(t *testing.T, request string, err error, want bool) {
	t.Helper()
	if e, ok := errors.AsType[*producer.Error](err); !ok || e.Retryable != want {
		t.Errorf("%s: got %v, want an error with Retryable = %t", request, err, want)
	}
}

func TestProxysRefusalIsRetryableOnlyOnARouteThatHasWorked(t *testing.T) {
	for status, isLostRoute := range map[int]bool{
		404: true, 405: true, 421: true, 499: true, 302: false, 400: false, 401: false, 403: false, 413: false,
	} {
		inWorld(t, func(t *testing.T, w *world) {
			c := mustClient(t, w)
			must[openapi.Topic](t)(c.Topic(t.Context(), "t"))
			_, err := c.Topic(t.Context(), "missing")
			wantRetryable(t, "the server's own 404", err, false)

			w.answerEverythingWith(http.StatusOK, "<p>Please sign in</p>")
			_, err = c.Limits(t.Context())
			wantRetryable(t, "a sign-in page", err, true)
			wantRetryable(t, "a sign-in page", c.DeleteTopic(t.Context(), "t"), true)

			w.answerEverythingWith(status, "<p>Not here</p>")
			_, err = c.Topic(t.Context(), "another")
			wantRetryable(t, fmt.Sprint(status, " on a route that has worked"), err, isLostRoute)
			_, err = c.Limits(t.Context())
			wantRetryable(t, fmt.Sprint(status, " on another path"), err, false)
			wantRetryable(t, fmt.Sprint(status, " with another method"), c.DeleteTopic(t.Context(), "t"), false)
		})
	}
}

func TestSignInPageIsNoSuccess(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ctx, c := t.Context(), mustClient(t, w)
		deletions := func() []error {
			return []error{
				c.DeleteTopic(ctx, "t"), c.DeleteConsumer(ctx, "t", "c"), c.DeletePush(ctx, "t", "c"), c.DeleteSource(ctx, "t"),
				c.DeleteProducer(ctx, "p"), c.ExpireProducer(ctx, "t", 0, 1), c.DeleteSnapshot(ctx, "t", 0, 1),
			}
		}
		wantForeign := func(errs ...error) {
			t.Helper()
			for i, err := range errs {
				if !errors.Is(err, producer.CodeForeignAnswer) {
					t.Errorf("call %d returned %v, want foreign-answer", i, err)
				}
			}
		}

		w.answerEverythingWith(http.StatusOK, "<p>Please sign in</p>")
		_, errMetrics := c.Metrics(ctx)
		_, errBackup := c.Backup(ctx, io.Discard, nil)
		wantForeign(append(deletions(), errMetrics, errBackup, c.Tidy(ctx))...)

		w.answerEverythingWith(http.StatusOK, `{"message":"Please sign in"}`)
		_, errTransaction := c.Transaction(ctx, "key", openapi.TransactionRequest{
			Appends: []openapi.TransactionAppend{{Topic: "t"}},
		})
		wantForeign(append(deletions(), errTransaction)...)

		// Some gateways turn 204 into an empty 200.
		w.answerEverythingWith(http.StatusOK, "")
		noError(t, errors.Join(deletions()...))
	})
}

func TestStoppedProducerSaysSoForEveryWrite(t *testing.T) {
	refuseBatch := func(code producer.Code) func(*world, *producer.Producer) {
		return func(w *world, p *producer.Producer) {
			w.setFaults(faultsInOrder(fault{code: code}))
			wantFailure(w.t, p.Send(w.t.Context(), rec("refused")), code, openapi.NotApplied)
		}
	}
	rejectRecord := func(w *world, p *producer.Producer) {
		p.Next("t", 0)
		p.Send(w.t.Context(), recTo(-1, "invalid"))
	}

	for cause, stop := range map[producer.Code]func(*world, *producer.Producer){
		producer.CodeForbidden:       refuseBatch(producer.CodeForbidden),
		producer.CodeInvalidArgument: rejectRecord,
		producer.CodeClosed:          func(w *world, p *producer.Producer) { closeProducer(w.t, p) },
	} {
		inWorld(t, func(t *testing.T, w *world) {
			ctx, p := t.Context(), w.producer(producer.WithName("importer"))
			defer p.Close(ctx)
			if err := writeByAppend(ctx, p, recTo(99, "refused")); err == nil || errors.Is(err, producer.CodeStopped) {
				t.Errorf("a running producer returned %v, want an error that does not match CodeStopped", err)
			}

			stop(w, p)
			for _, err := range []error{
				writeBySend(ctx, p, rec("a")),
				writeByAppend(ctx, p, rec("a")),
				p.Transact(ctx, func(tx *producer.Tx) error { return tx.Send(rec("a")) }),
			} {
				if e, _ := err.(*producer.Error); !errors.Is(err, producer.CodeStopped) || e.Code != cause {
					t.Errorf("got %v, want the code %s, and a match for CodeStopped", err, cause)
				}
			}
		})
	}
}
