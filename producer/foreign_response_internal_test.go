package producer

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"io"
	"reflect"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func FuzzHasFieldOf(f *testing.F) {
	for _, seed := range []string{`{"pid":0}`, `{"a":{"pid":0}}`, `{"a":"pid","epoch":null}`, `null`, `{"a":`} {
		f.Add([]byte(seed))
	}

	f.Fuzz(func(t *testing.T, text []byte) {
		got := hasFieldOf(text, reflect.TypeFor[openapi.ProducerID]())

		var fields map[string]jsontext.Value
		if json.Unmarshal(text, &fields) != nil {
			return
		}
		if want := fields["pid"] != nil || fields["epoch"] != nil; got != want {
			t.Errorf("hasFieldOf(%s) = %t, want %t", text, got, want)
		}
	})
}

// BenchmarkDecodeResponse compares decoding with and without the check for another service's response.
func BenchmarkDecodeResponse(b *testing.B) {
	const ack = `{"topic":"orders","partition":3,"baseOffset":1700,"lastOffset":1799,"nextSeq":1800,"duplicate":false}`
	b.Run("acknowledgement", benchmarkDecoding[openapi.AppendResponse](ack))
	b.Run("zero", benchmarkDecoding[openapi.EraseResponse](`{"erased":0}`))
}

func benchmarkDecoding[T any](body string) func(*testing.B) {
	with := func(decode func(io.Reader, any) error) func(*testing.B) {
		return func(b *testing.B) {
			b.Helper()
			b.ReportAllocs()
			for b.Loop() {
				if err := decode(strings.NewReader(body), new(T)); err != nil {
					b.Fatal(err)
				}
			}
		}
	}

	return func(b *testing.B) {
		b.Helper()
		b.Run("unchecked", with(func(body io.Reader, out any) error { return json.UnmarshalRead(body, out) }))
		b.Run("checked", with(new(apiRequest).decodeResponse))
	}
}
