package match

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/store/batch"
)

// A condition that rules a value out by its bytes never misses what parsing the value finds.
func FuzzWhere(f *testing.F) {
	const multipart = "multipart/form-data; boundary=b"
	f.Add("body:/a", `{"a":"x\u0040y"}`, "")
	f.Add("body:/a/0", `{"a":[1.50]}`, place.MediaJSON)
	f.Add("body:", `"text"`, "")
	f.Add("body:/a", "a=x+y%21", "")
	f.Add("body:/a",
		"--b\r\nContent-Disposition: form-data; name=\"a\"\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\nx=40y\r\n--b--", multipart)
	f.Add("header:", "", "")

	f.Fuzz(func(t *testing.T, name, value, contentType string) {
		var r batch.Record
		media, _ := place.ParseType(contentType)
		place.SetValue(&r, media, []byte(value))
		var filter Filter
		if filter.Where(name, "*") != nil || !strings.HasPrefix(name, "body") {
			return
		}

		text, err := filter.inBody[0].selector.Text(contentTypeHeader(&r), r.Value)
		if filter.Matches(&r) != (err == nil) {
			t.Errorf("%s=* in %q: Matches = %t, but parsing returns the error %v", name, value, err != nil, err)
		}

		filter = Filter{}
		if err == nil && (filter.Where(name, text) != nil || !filter.Matches(&r)) {
			t.Errorf("%s=%s is not found in %q", name, text, value)
		}
	})
}
