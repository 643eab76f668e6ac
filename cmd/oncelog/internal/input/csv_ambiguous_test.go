package input

import (
	"strings"
	"testing"
)

func TestAmbiguousCSVIsRefusedUnlessTrusted(t *testing.T) {
	t.Parallel()
	digest := Options{IdempotencyKeyAt: new(Digest), KeyPartsAt: []string{Digest}}
	for name, c := range map[string]struct {
		options     Options
		text, cause string
		lastTrusted string // the last record with --csv-header
	}{
		"a list with notes": {
			Options{}, "email,\nanna,\nben,vip\nkim,new\n", "line 3 may be a header below a title", `{"ben":"kim","vip":"new"}`,
		},
		"row numbers of pandas": {digest, ",id\n0,o1\n", "line 2 has a row number", `{"_row":"0","id":"o1"}`},
		"row numbers of R, in a key of two parts": {
			Options{IdempotencyKeyAt: new("/id"), KeyPartsAt: []string{"/id", Digest}},
			"\"\",\"id\"\n\"1\",\"o1\"\n", "line 2 has a row number", `{"_row":"1","id":"o1"}`,
		},
		"a header in another case": {Options{}, "a,ü\n1,2\nÜ, A\n", "line 3 looks like another header", `{"a":"Ü","ü":" A"}`},
		"a renamed column": {
			Options{}, "a,b,c,,,\n1,2,3,,,\nb,a,d,,,\n", "line 3 looks like another header", `{"a":"b","b":"a","c":"d"}`,
		},
		"a later number":    {Options{}, "anna,12.50\nben,3\n", `number or date "12.50"`, `{"anna":"ben","12.50":"3"}`},
		"a later date":      {Options{}, "anna,3/1/27\nben,x\n", `number or date "3/1/27"`, `{"anna":"ben","3/1/27":"x"}`},
		"rows in quotes":    {Options{}, "\"a;b\"\n\"1;2\"\n", `only the name "a;b"`, `{"a;b":"1;2"}`},
		"another separator": {Options{CSVSeparator: ';'}, "a\tb\n1\t2\n", `only the name "a\tb"`, `{"a\tb":"1\t2"}`},
		"a stray quote": {
			Options{}, "a\tb\n1\t\"x\n2\t7\"\n", "line 2 opens a quote that is closed in line 3", `{"a":"1","b":"x\n2\t7"}`,
		},
		"a stray quote in the header": {
			Options{}, "a\t\"b\nx\ty\"\n1\t2\n", "line 1 opens a quote that is closed in line 2", `{"a":"1","b\nx\ty":"2"}`,
		},
	} {
		got, _, err := readCSV(c.options, c.text)
		if err == nil || !strings.Contains(err.Error(), c.cause) || !strings.Contains(err.Error(), "pass --csv-header") {
			t.Errorf("%s: got %v; want an error with %q that names --csv-header", name, err, c.cause)
		}
		if strings.Contains(got, c.lastTrusted) {
			t.Errorf("%s: got %s before the error", name, got)
		}

		c.options.CSVHeader = true
		if got, _, err := readCSV(c.options, c.text); !strings.HasSuffix(got, c.lastTrusted) || err != nil {
			t.Errorf("%s with --csv-header: got %s, %v; want it to end with %s", name, got, err, c.lastTrusted)
		}
	}
}

func TestOrdinaryCSVIsNotAmbiguous(t *testing.T) {
	t.Parallel()
	for name, text := range map[string]string{
		"a padded title above three names": "Orders,,\na,b,c\n1,2,3\n",
		"row labels":                       ",id\nfirst,o1\n",
		"an empty first column":            ",id\n,o1\n",
		"a named column of numbers":        "row,id\n0,o1\n",
		"one name as a value":              "type,name\nname,anna\n",
		"one name twice":                   "home,away,winner\nHome,x,home\n",
		"half of the names":                "home,away,first,last\n1,2,Home,Away\n",
		"years as names and values":        "shop,2025,2026\nBakery,2025,2026\n",
		"a comma in one of two names":      "\"price, net\",id\n1,2\n",
		"a comma in a name of pandas":      ",\"price, net\"\nfirst,2\n",
		"a line break between tabs":        "a\tb\tc\n1\t\"x\ny\"\t3\n",
		"a line break in one column":       "sep=\t\na\n\"x\ny\"\n",
		"a table in a value":               "a,b\n1,\"x\n2,y\"\n",
	} {
		got, _, err := readCSV(Options{IdempotencyKeyAt: new(Digest), KeyPartsAt: []string{Digest}}, text)
		if strings.Count(got, "{") != 1 || err != nil {
			t.Errorf("%s: got %s, %v; want one record", name, got, err)
		}
	}
}

// In a file without a header, adding --csv-header would drop the first row.
func TestAdviceForGivenColumnsLosesNoRow(t *testing.T) {
	t.Parallel()
	for text, advice := range map[string]string{
		"ID,Name\n1,anna\n": "to replace it with --csv-columns, add --csv-header",
		"1,anna\nID,Name\n": "put the names into the file's header, and pass --csv-header without --csv-columns",
	} {
		_, _, err := readCSV(Options{CSVColumns: []string{"id", "name"}}, text)
		if err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("%q: got %v; want an error with %q", text, err, advice)
		}
	}
}
