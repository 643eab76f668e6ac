package producer_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// clientOfMock returns a client whose requests all get a 200 with the given body.
func clientOfMock(t *testing.T, body string) *producer.Client {
	t.Helper()
	return newClient(t, "http://mock", producer.WithTransport(roundTrip(func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
	})))
}

// callWithSampleArguments calls a method of Client, and returns its error. For an iterator, that is the first error
// that it yields.
func callWithSampleArguments(ctx context.Context, method reflect.Value) (err error) {
	each := producer.EachRequest{IdempotencyKeyFrom: "each:/id", Values: [][]byte{[]byte(`{"id":1}`)}}
	samples := []any{ctx, "name", io.Discard, new(producer.LineList), each}

	var arguments []reflect.Value
	for parameter := range method.Type().Ins() {
		argument := reflect.Zero(parameter)
		for _, sample := range samples {
			if reflect.TypeOf(sample).AssignableTo(parameter) {
				argument = reflect.ValueOf(sample)
			}
		}
		arguments = append(arguments, argument)
	}
	if method.Type().IsVariadic() {
		arguments = arguments[:len(arguments)-1]
	}

	results := method.Call(arguments)
	last := results[len(results)-1]
	if reader, ok := reflect.TypeAssert[*producer.TopicReader](last); ok {
		last = reflect.ValueOf(reader.Records(ctx))
	}
	if last.Kind() == reflect.Func {
		for _, last = range last.Seq2() {
			break
		}
	}

	err, _ = reflect.TypeAssert[error](last)
	return err
}

// The methods are found by reflection, so that a new one is covered too.
func TestNoMethodTakesAnotherServicesResponseForSuccess(t *testing.T) {
	readsNoBody := map[string]bool{"CloseIdleConnections": true, "SetDial": true, "BackupProgress": true}

	for body, validFor := range map[string]map[string]bool{
		`{"status":"ok"}`:  {"Ready": true},
		`{}`:               {"Ready": true, "Limits": true, "Version": true},
		`{"":0}`:           nil,
		`{"pid":0,"epo`:    nil,
		`null`:             nil,
		`[]`:               nil,
		`<p>Back soon</p>`: nil,

		`{"data":{"pid":0,"name":"t"},"note":"pid"}`:   nil,
		`{"note":"` + strings.Repeat("x", 9000) + `"}`: nil,
	} {
		synctest.Test(t, func(t *testing.T) {
			for method, bound := range reflect.ValueOf(clientOfMock(t, body)).Methods() {
				if readsNoBody[method.Name] {
					continue
				}

				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				err := callWithSampleArguments(ctx, bound)
				cancel()

				e, _ := errors.AsType[*producer.Error](err)
				switch {
				case validFor[method.Name]:
					noError(t, err)
				case e == nil || e.Code != producer.CodeForeignAnswer || !e.Retryable:
					t.Errorf("%s with the response %.50s: got %v, want a retryable foreign-answer", method.Name, body, err)
				}
			}
		})
	}
}

func TestResponseWithOneZeroFieldIsValid(t *testing.T) {
	for _, c := range []struct{ method, body string }{
		{"AllocateProducer", `{"pid":0,"epoch":0}`},
		{"AllocateProducer", ` {"later":{"a":[1]}, "p\u0069d":0}`},
		{"Erase", `{"erased":0,"later":"` + strings.Repeat("x", 9000) + `"}`},
		{"Trim", `{"earliestOffset":0}`},
		{"Claim", `{"claims":null}`},
		{"Claim", `{"finished":false}`},      // the server omits this field if it is zero
		{"UpdateTopic", `{"retentionMs":0}`}, // this field is in an embedded struct
		{"DismissDeadLetters", `{"dismissed":0}`},
	} {
		method := reflect.ValueOf(clientOfMock(t, c.body)).MethodByName(c.method)
		if err := callWithSampleArguments(t.Context(), method); err != nil {
			t.Errorf("%s with the response %.50s: got %v, want a success", c.method, c.body, err)
		}
	}
}

// Two producers that both took the ID 0 would have their first batches taken for each other's retries.
func TestProducerIDIsNotTakenFromAnotherService(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		must[openapi.ProducerID](t)(mustClient(t, w).AllocateProducer(t.Context()))

		for run := range int64(2) {
			hasIntercepted := false
			p := w.producer(producer.WithTransport(roundTrip(func(r *http.Request) (*http.Response, error) {
				if r.URL.Path != "/producers" || hasIntercepted {
					return w.RoundTrip(r)
				}
				hasIntercepted = true
				return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"status":"ok"}`))}, nil
			})))

			wantOffset(t, p.Send(t.Context(), rec("door opened")), run, false)
			closeProducer(t, p)
		}

		w.wantLog(0, "door opened", "door opened")
	})
}
