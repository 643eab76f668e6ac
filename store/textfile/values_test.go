package textfile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/textfile"
)

func TestGetenv(t *testing.T) {
	for given, want := range map[string]string{
		"": "", ` `: "", `""`: "", "/data\r": "/data", ` "/my data" `: "/my data", `'a"b'`: `a"b`, "“/data”": "/data",
		`"/data" # the disk`: "/data", textfile.BOM + "a": "a", `"a","b"`: `"a","b"`, `"a`: `"a`, "a=b # c": "a=b # c",
	} {
		t.Setenv("TEXTFILE_TEST", given)
		if got := textfile.Getenv("TEXTFILE_TEST"); got != want {
			t.Errorf("%q became %q, want %q", given, got, want)
		}
	}
}

func TestReadToken(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "token")
	for data, want := range map[string]string{
		"abc":                       "abc",
		`"abc"`:                     "abc",
		"token = abc # x":           "abc",
		"Bearer abc":                "abc",
		"Authorization: Bearer abc": "abc",

		"# staging\r\n\r\nexport ONCELOG_TOKEN='abc' # Anna's\r\n": "abc",

		// Base64 padding is not an assignment.
		"YWI=": "YWI=", "YQ==": "YQ==", "T=YQ==": "YQ==", "eyJ9=.e30.c2ln": "eyJ9=.e30.c2ln",

		// These are errors.
		"# only this\n": "", `T=""`: "", "A=1\nB=2\n": "",
	} {
		if err := os.WriteFile(path, []byte(data), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := textfile.ReadToken(path); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", data, got, err, want)
		}
	}
}

// Unwrap only removes text, and always reports that it has.
func FuzzUnwrap(f *testing.F) {
	f.Add(`export A="b" # c`)
	f.Add("YQ==")
	f.Fuzz(func(t *testing.T, line string) {
		value, around := textfile.Unwrap(line)
		if !strings.Contains(line, value) || (around == "") != (value == strings.TrimSpace(line)) {
			t.Errorf("Unwrap(%q) = %q, %q; want a substring, and a report exactly if text was removed",
				line, value, around)
		}
	})
}
