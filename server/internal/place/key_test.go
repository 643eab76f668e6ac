package place_test

import (
	"net/http"
	"net/url"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/store"
)

// A key of several parts is what all releases have stored, although it is hashed in pieces.
func FuzzJoinedKey(f *testing.F) {
	for _, text := range []string{"a", "é", "a😀", "\"\\\n\x7f", "\xff", "\x80", "\xf0\x9f\x98", "a€\x80\x80\x80\x80"} {
		for _, times := range []uint16{1, 41, 247, 248, 5000} {
			f.Add(text, times, "b")
		}
	}

	f.Fuzz(func(t *testing.T, piece string, times uint16, last string) {
		first := strings.Repeat(piece[:min(len(piece), 16)], int(times))
		places := []place.Place{{Kind: place.Form, Name: "a"}, {Kind: place.Form, Name: "b"}}
		form := url.Values{"a": {first}, "b": {last}}.Encode()
		got, err := keyOf(places, http.Header{"Content-Type": {place.MediaForm}}, []byte(form))
		if first == "" || last == "" {
			return
		}

		want := place.Shorten("[" + strconv.QuoteToASCII(first) + "," + strconv.QuoteToASCII(last) + "]")
		if got != want || err != nil {
			t.Errorf("got the key %q (%v), want %q", got, err, want)
		}
	})
}

// A retry is recognised only if its key has the same bytes as the one that is stored.
func TestKeysKeepTheirFormat(t *testing.T) {
	t.Parallel()
	const shortened = "sha256:85e62acd750c4eb56b7b6a1d66dca5bfaac5f062608a1a893410d0288936c09a"
	if got := place.Shorten(strings.Repeat("x", 256)); got != shortened {
		t.Errorf("Shorten = %s, want %s", got, shortened)
	}

	finder, err := place.NewKeyFinder([]place.Place{{Kind: place.Each, Name: "/id"}}, nil, []byte("abc"))
	if got, want := finder.Substitute(7), "ba7816bf8f01cfea414140de5dae2223-7"; got != want || err != nil {
		t.Errorf("Substitute = %s (%v), want %s", got, err, want)
	}
}

func TestBodyIsNotSearchedTooOften(t *testing.T) {
	t.Parallel()
	body := make([]byte, 8<<20)
	var places []place.Place
	for n := 1; n < 20; n++ {
		places = append(places, place.Place{Kind: place.Body, Name: "/" + strconv.Itoa(n)})
		if _, err := place.NewKeyFinder(places, nil, body); (store.CodeOf(err) == store.CodeTooLarge) != (n > 16) {
			t.Errorf("%d parts: got %v, want too-large: %t", n, err, n > 16)
		}
	}
}

// Nothing as long as the pointer is allocated for a record. The test counts the allocations of all goroutines, so it
// must not run in parallel.
func TestLongPointerIsNotDecodedForShortRecords(t *testing.T) {
	const records, decodedPointerBytes = 1000, 4000
	find := place.Place{Kind: place.Body, Name: "/" + strings.Repeat("~0", decodedPointerBytes)}.RecordKeys(nil)
	record := []byte(`{"~":1}`)

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range records {
		_, _ = find(record)
	}
	runtime.ReadMemStats(&after)

	if got := (after.TotalAlloc - before.TotalAlloc) / records; got > decodedPointerBytes/4 {
		t.Errorf("got %d allocated bytes for each record, want at most %d", got, decodedPointerBytes/4)
	}
}
