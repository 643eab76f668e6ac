package kafka

import (
	"testing"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store/batch"
)

// A binary header from Kafka is written back with the same bytes, and a text header is read back as it was appended.
func FuzzHeadersSurviveTheGateway(f *testing.F) {
	f.Add("version", "\x00\x00\x00\x00\x00\x00\x00\xc8")
	f.Add("\xff", "text")
	f.Add("content-type", "\xff")
	f.Add("oncelog-base64-a", "/w==")
	f.Add("oncelog-base64-a", "/x==")
	f.Add("oncelog-base64-a", "not base64")
	f.Add("oncelog-base64-a", "\xff")
	f.Add("oncelog-base64name-YQ==", "/w==")

	read := func(written []kmsg.Header) (r batch.Record) {
		var native kgo.Record
		for _, h := range written {
			native.Headers = append(native.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
		}
		fromKafkaRecord(&r, &native, time.Time{})
		return r
	}
	write := func(r batch.Record) []kmsg.Header {
		var native kmsg.Record
		r.Timestamp = batch.NoTimestamp
		toKafkaRecord(&native, &r)
		return native.Headers
	}

	f.Fuzz(func(t *testing.T, name, value string) {
		if utf8.ValidString(name) && utf8.ValidString(value) {
			appended := batch.Header{Name: name, Value: value}
			got := read(write(batch.Record{Headers: []batch.Header{appended}})).Headers
			if name != headerTimestamp && (len(got) != 1 || got[0] != appended) {
				t.Fatalf("the header %q is read as %q, want it unchanged", appended, got)
			}
			return
		}

		r := read([]kmsg.Header{{Key: name, Value: []byte(value)}})
		if len(r.Headers) != 1 || !utf8.ValidString(r.Headers[0].Name) || !utf8.ValidString(r.Headers[0].Value) {
			t.Fatalf("the header %q=%q is read as %q, want one header in UTF-8", name, value, r.Headers)
		}
		if got := write(r); len(got) != 1 || got[0].Key != name || string(got[0].Value) != value {
			t.Fatalf("the header %q=%q is written back as %+v, want it unchanged", name, value, got)
		}
	})
}
