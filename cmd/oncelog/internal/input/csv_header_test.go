package input

import (
	"strings"
	"testing"
)

// readCSV returns the joined records and warnings of a file.
func readCSV(o Options, text string) (records, warnings string, _ error) {
	o.Format, o.Warn = CSV, func(warning string) { warnings += warning + "\n" }
	values, err := readValues(o, text)
	return strings.Join(values, ""), warnings, err
}

func TestTitleOfCSVIsSkippedWithAWarning(t *testing.T) {
	t.Parallel()
	const table, want = "id;name\n1;anna\n", `{"id":"1","name":"anna"}`
	for title, skipped := range map[string]string{
		"Orders\n\n":                        "line 1 is",
		"Orders;\n;\n":                      "line 1 is",
		"2027\n;\n":                         "line 1 is",
		"Orders, May\n\n":                   "line 1 is",
		"\nOrders\n\nof May\n\n":            "lines 2 to 4 are",
		"Orders, all;\nof May, 2027;\n\n":   "lines 1 to 2 are",
		"sep=;\n\"Orders\nof; May\";;\n\n":  "lines 2 to 3 are",
		strings.Repeat("27\"\n", 20) + "\n": "lines 1 to 20 are",
	} {
		for _, separator := range []rune{0, ';'} {
			got, warnings, err := readCSV(Options{CSVSeparator: separator, RecordKeyAt: new("/id")}, title+table)
			if got != "1="+want || !strings.HasPrefix(warnings, skipped+" taken for a title") || err != nil {
				t.Errorf("%q: got %s, %q, %v; want %s, and that %s skipped", title, got, warnings, err, want, skipped)
			}
		}
	}
}

func TestRowsOfCSVAreNotTakenForATitle(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"name\n\nanna\n\n\"Roth, Ben\"\n": `{"name":"anna"}{"name":"Roth, Ben"}`,
		"name,\nanna,\n,\nben,\n":         `{"name":"anna"}{"name":"ben"}`,
		"price;\n\n12,50;\n":              `{"price":"12,50"}`,
		"a,b\n\nx;y,z\n":                  `{"a":"x;y","b":"z"}`,
		"a,b\n1,\n\n2,3\n":                `{"a":"1","b":""}{"a":"2","b":"3"}`,
	} {
		if got, warnings, err := readCSV(Options{}, text); got != want || warnings != "" || err != nil {
			t.Errorf("%q: got %s, %q, %v; want %s", text, got, warnings, err, want)
		}
	}
}

func TestCSVWithoutAHeaderIsRefused(t *testing.T) {
	t.Parallel()
	for _, first := range []string{
		"1001", "-12.50", `"1,234.50 €"`, "1.23457E+15", "03/01/2027", "2027-03-01T10:15:00Z", "20270301T101500",
		"3/1/27 10:15 AM", `"10 Feb 27"`, "10-Feb", "1. März 2027", "10FEB2027", `"March 1st, 2027"`, "Mar-27",
		`"Mon, 01 Mar 2027 10:15:00 GMT"`, "Mon Mar  1 10:15:00 UTC 2027", "2027年3月1日",
	} {
		text := first + ",x\n1,y\n"
		if got, _, err := readCSV(Options{}, text); got != "" || err == nil || !strings.Contains(err.Error(), "--csv-columns") {
			t.Errorf("%s: got %s, %v; want an error that names --csv-columns", first, got, err)
		}
		if got, warnings, err := readCSV(Options{CSVHeader: true}, text); strings.Count(got, "{") != 1 || warnings != "" || err != nil {
			t.Errorf("%s with --csv-header: got %s, %q, %v; want one record", first, got, warnings, err)
		}
	}
}

func TestOrdinaryNamesWithDigitsAreAHeader(t *testing.T) {
	t.Parallel()
	for _, first := range []string{"#", "1st", "3D", "e1", "T1", "24h volume", "2027 budget", "Q1 2027", "May", "Top 10 2027", "May 2027 sales"} {
		if got, warnings, err := readCSV(Options{}, first+",2026\n1,2\n"); got == "" || warnings != "" || err != nil {
			t.Errorf("%s: got %s, %q, %v; want one record", first, got, warnings, err)
		}
	}
}

func TestGivenColumnsOfCSV(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                        "",
		"1,\n2,x\n":               `{"a":"1","b":""}{"a":"2","b":"x"}`,
		"sep=;\n\n1;2,5;\n3;4;\n": `{"a":"1","b":"2,5"}{"a":"3","b":"4"}`,
		"a\tb\n1\t2\n":            `{"a":"1","b":"2"}`,
	} {
		if got, _, err := readCSV(Options{CSVColumns: []string{"a", "b"}}, text); got != want || err != nil {
			t.Errorf("%q: got %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestGivenColumnsReplaceTheHeader(t *testing.T) {
	t.Parallel()
	const want = `{"a":"1","b":"x"}{"a":"a","b":"b"}`
	both := Options{CSVColumns: []string{"a", "b"}, CSVHeader: true}
	for name, text := range map[string]string{
		"other names":       "Order No;Full name\n1;x\na;b\n",
		"a name twice":      "tag,tag\n1,x\ntag,tag\na,b\n",
		"numbers as names":  "0,1\n1,x\na,b\n",
		"a repeated header": "No,Name\n1,x\nNo,Name\na,b\n",
		"a title":           "Orders,\n,\nNo,Name\n1,x\na,b\n",
		"empty columns":     "No,Name,,\n1,x,,\na,b,,\n",
	} {
		if got, _, err := readCSV(both, text); got != want || err != nil {
			t.Errorf("%s: got %s, %v; want %s", name, got, err, want)
		}
	}

	for text, cause := range map[string]string{
		"No,Name,Note\n1,x,\n":              "the header in line 1 has 3 fields, but --csv-columns has 2",
		"Orders\nNo,Name\n1,x\n":            "if line 1 is a title",
		"No,Name\n1,x\nName,No\n":           "line 3 has the names of the columns in another order",
		"No,Name\n1,x\nNAME,NO\n":           "line 3 looks like another header",
		"email,\nanna,\nben,vip\nkim,vip\n": "line 3 may be a header below a title",
	} {
		if _, _, err := readCSV(both, text); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: got %v; want an error with %q", text, err, cause)
		}
	}
}

func TestDoubtfulCSVIsStoredWithAWarning(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"id\tname\n1\t\"a\tb\nc\"\n":           "line 2 opens a quote that is closed in line 3",
		"id\tname\n1\t\"two\nlines\"\n":        "",
		"id,name\n1,\"a\ttab\nand a break\"\n": "",
	} {
		got, warnings, err := readCSV(Options{}, text)
		if got == "" || !strings.HasPrefix(warnings, want) || (warnings == "") != (want == "") || err != nil {
			t.Errorf("%q: got %s, %q, %v; want a record, and the warning %q", text, got, warnings, err, want)
		}
	}
}

func TestCSVThatOnlyResemblesAKnownFormIsRefused(t *testing.T) {
	t.Parallel()
	for text, cause := range map[string]string{
		"id,name,note\n1,Smith, John,\n":                            "line 2 has 4 fields",
		"name\nAnna\nBob\n\nSmith, John\n":                          "line 5 has ','",
		"email,\na@x.org,\nb@x.org,bounced\nc@x.org,\n":             "line 3 has a value in column 2",
		"Statement\n\nAccount;Savings\nOwner;Anna\n\nDate;Amount\n": "line 6 may begin another table",
		"March,,\n,,\nid,a,b\n1,2,3\nApril,,\n,,\nid,a,b\n4,5,6\n":  "line 7 repeats the header in line 3",
	} {
		got, _, err := readCSV(Options{}, text)
		if got != "" || err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: got %s, %v; want no record, and an error with %q", text, got, err, cause)
		}
	}
}

func TestDoubtfulColumnsOfCSVAreShown(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"id,amount,note\n1,12,50,\n2,13,20,\n": `line 2: {"id":"1","amount":"12","note":"50"}`,
		",Report\nid,name\n1,a\n":              `line 2: {"_row":"id","Report":"name"}`,
		",name\n0,anna\n":                      "",
	} {
		_, warnings, err := readCSV(Options{}, text)
		if err != nil || !strings.Contains(warnings, want) || want == "" && warnings != "" {
			t.Errorf("%q: got the warnings %q and %v, want %q", text, warnings, err, want)
		}
	}
}
