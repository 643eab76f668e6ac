package place_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/internal/place"
)

// The one pass for a key of several parts finds what a search for each part alone does. Otherwise a retry would miss
// the key that an earlier release has stored.
func FuzzPartsAreFoundTogether(f *testing.F) {
	const nested = `{"a":{"x":[1,{"b":"2"}],"b":3,"b":4,"c":null},"a":{"d":5},"\u0062":"s\n","0":6,"~/":7}`
	for _, seed := range [][2]string{
		{nested, "body:/b body:/a/x/1/b body:/a/b body:/a/x/0 body:/0 body:/~0~1 body:/b digest"},
		{nested, "body:/a/b body:/a/d"},
		{nested, "body:/a/b body:/a/c"},
		{nested, "body:/a/b body:/a"},
		{nested, "body:/a/b body:/b/c"},
		{nested, "each:/a/x/0 each:/a/x/01"},
		{nested, "each:/a/b each:/0 each:digest"},
		{"\ufeff [1,[2,3],4]", "body:/2 body:/1/1 body:/1/0"},
		{`{"a":1,"b":{"c":2,"d":nonsense`, "body:/b/c body:/a"},
		{`{"a":1,"x":nonsense,"b":2}`, "body:/a body:/b"},
		{`"text"`, "body: body:"},
		{"a=1&b%20=2+3&c=4&c=5", "form:a body:/a form:b+ form:a"},
		{"a=1&b=2+3&c=4&c=5", "form:a body:/b form:a"},
		{"a=1&b=2&c=4&c=5", "form:a form:c"},
	} {
		f.Add(seed[0], seed[1])
	}

	f.Fuzz(func(t *testing.T, body, from string) {
		var (
			places []place.Place
			quoted []string
			fails  bool
		)

		for text := range strings.FieldsSeq(from) {
			p, err := place.Parse(text)
			if err != nil || p.Kind == place.Each && string(place.TrimBOM([]byte(body))) != body {
				return // records have no byte order mark
			}
			alone, err := keyOf([]place.Place{p}, nil, []byte(body))
			if found, _ := p.Text(nil, []byte(body)); err == nil && alone != found {
				return // it was shortened
			}
			places, quoted, fails = append(places, p), append(quoted, strconv.QuoteToASCII(alone)), fails || err != nil
		}
		if len(places) < 2 {
			return
		}

		got, err := keyOf(places, nil, []byte(body))
		if want := place.Shorten("[" + strings.Join(quoted, ",") + "]"); (err != nil) != fails || !fails && got != want {
			t.Errorf("got the key %q (%v), want %q, or a failure: %t", got, err, want, fails)
		}
	})
}

// TestBodyIsReadOnceForAllParts counts the passes by their allocations: each pass has to decode the escaped names.
func TestBodyIsReadOnceForAllParts(t *testing.T) {
	part := func(name string) string {
		return "--x\r\nContent-Disposition: form-data; name=" + name + "\r\n\r\n1\r\n"
	}

	for media, body := range map[string]string{
		"application/json":                  "{" + strings.Repeat(`"\n":0,`, 500) + `"a":1,"b":2,"c":3}`,
		"application/x-www-form-urlencoded": strings.Repeat("x%20=0&", 500) + "a=1&b=2&c=3",
		"multipart/form-data; boundary=x":   strings.Repeat(part("x"), 500) + part("a") + part("b") + part("c") + "--x--\r\n",
	} {
		places := []place.Place{{Kind: place.Body, Name: "/a"}, {Kind: place.Body, Name: "/b"}, {Kind: place.Body, Name: "/c"}}
		cost := func(t *testing.T, parts int) float64 {
			t.Helper()
			return testing.AllocsPerRun(2, func() {
				if _, err := keyOf(places[:parts], http.Header{"Content-Type": {media}}, []byte(body)); err != nil {
					t.Fatalf("got the error %v, want a key", err)
				}
			})
		}

		t.Run(media, func(t *testing.T) {
			one, three := cost(t, 1), cost(t, 3)
			if one < 500 {
				t.Skipf("this version of Go decodes 500 names with %v allocations, so they do not count the passes", one)
			}
			if three > 1.5*one {
				t.Errorf("got %v allocations for one part and %v for three, want at most 50%% more", one, three)
			}
		})
	}
}
