package input

import (
	"encoding/csv"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
)

func TestCSVGivesTheSameRecordsHoweverItIsSaved(t *testing.T) {
	t.Parallel()
	want := []string{
		`Zoë={"id":"007","customer":"Zoë","a;b,c":"ring\n\n\"twice\""}`,
		`ben={"id":"2","customer":"ben","a;b,c":""}`,
	}

	const clean = "id#customer#\"a;b,c\"\n007#Zoë#\"ring\n\n\"\"twice\"\"\"\n2#ben#\n"
	for name, text := range map[string]string{
		"clean":                 clean,
		"no last line feed":     strings.TrimSuffix(clean, "\n"),
		"empty rows":            "\n##\n" + strings.Replace(clean, "\n2#", "\n \n##\n\"\"\n2#", 1) + "##\n\n",
		"empty columns":         "#id#customer#\"a;b,c\"#\n#007#Zoë#\"ring\n\n\"\"twice\"\"\"#\n#2#ben##\n",
		"spaces around names":   strings.Replace(clean, "#customer#", " # customer #", 1),
		"a line for Excel":      "sep=#\n" + clean,
		"a title":               "Orders\n\n" + clean,
		"a padded title":        "Orders##\n" + clean,
		"longer rows":           strings.NewReplacer("\"\n2#", "\"#\n2#", "ben#", "ben##").Replace(clean),
		"a longer header":       strings.Replace(clean, "\n007", "#\n007", 1),
		"two files were joined": strings.Replace(clean, "\n2#", "\nid#customer#\"a;b,c\"\n2#", 1),
	} {
		for _, separator := range csvSeparators {
			for form, saved := range testkit.SavedForms(strings.ReplaceAll(text, "#", string(separator))) {
				got, err := readValues(Options{Format: CSV, RecordKeyAt: new("/customer"), IdempotencyKeyAt: new("/id")}, saved)
				if !slices.Equal(got, want) || err != nil {
					t.Errorf("%s, with %q, as %s: got %q, %v; want %q", name, separator, form, got, err, want)
				}
			}
		}
	}
}

func TestSeparatorOfCSV(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		separator   rune
		input, want string
	}{
		{0, "", ""},
		{0, "id,name\n", ""},
		{0, "name\nname\n\"a,b\"\n", `{"name":"name"}{"name":"a,b"}`},
		{0, "\"two\nlines\";b\n1,5;2\n", `{"two\nlines":"1,5","b":"2"}`},
		{';', "id;price, net\n1;2\n", `{"id":"1","price, net":"2"}`},
		{0, "a, b\n1, \"x, y\"\n", `{"a":"1","b":"x, y"}`},
		{0, "a,b\n1, 2\n", `{"a":"1","b":" 2"}`},
		{';', "price\n12,50\n", `{"price":"12,50"}`},
		{'|', "a|b\n1|2\n", `{"a":"1","b":"2"}`},
		{0, "27\" size;b\n1;2\n", `{"27\" size":"1","b":"2"}`},
	} {
		got, err := readValues(Options{Format: CSV, CSVSeparator: c.separator}, c.input)
		if strings.Join(got, "") != c.want || err != nil {
			t.Errorf("%q: got %q, %v; want %s", c.input, got, err, c.want)
		}
	}
}

func TestCSVAsProgramsWriteIt(t *testing.T) {
	t.Parallel()
	const typeLine = "#TYPE Selected.Shop.Order\n"
	for text, want := range map[string]string{
		typeLine + "\"a\"\n\"1\"\n":                         `{"a":"1"}`,
		strings.Repeat(typeLine+"\"a\"\n\"1\"\n\"a\"\n", 2): strings.Repeat(`{"a":"1"}{"a":"a"}`, 2),
		strings.Repeat(typeLine+"a,b\n1,2\n", 2):            strings.Repeat(`{"a":"1","b":"2"}`, 2),
		strings.Repeat("sep=;\na;b\n1;2\n", 2):              strings.Repeat(`{"a":"1","b":"2"}`, 2),
		"#TYPE OF ITEM,b\n1,2\n":                            `{"#TYPE OF ITEM":"1","b":"2"}`,

		"Report,\n,\na,b\nx,5\n,\nTotal,5\n": `{"a":"x","b":"5"}{"a":"Total","b":"5"}`,

		",a\n0,x\n ,y\n":         `{"_row":"0","a":"x"}{"a":"y"}`,
		"\"\",\"a\"\n\"r1\",x\n": `{"_row":"r1","a":"x"}`,

		"a,b\n27\" screen,=\"007\"\n":         `{"a":"27\" screen","b":"=\"007\""}`,
		"a,b,c\n27\",\"x,\n\"\"y\"\"\",5\"\n": `{"a":"27\"","b":"x,\n\"y\"","c":"5\""}`,
		"a\tb\n1\t{\"x\": \"y\"}\n":           `{"a":"1","b":"{\"x\": \"y\"}"}`,

		"a,b\nb,b\na,\n": `{"a":"b","b":"b"}{"a":"a","b":""}`,
	} {
		if got, _, err := readCSV(Options{}, text); got != want || err != nil {
			t.Errorf("%q: got %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestLateErrorInCSVDoesNotSuggestATitle(t *testing.T) {
	t.Parallel()
	for _, row := range []string{`1,"x"y`, "1,2,3"} {
		_, _, err := readCSV(Options{}, "a,b\n"+strings.Repeat("1,2\n", 498)+row+"\n")
		if err == nil || !strings.HasPrefix(err.Error(), "line 500 ") || strings.Contains(err.Error(), "title") {
			t.Errorf("%s: got the error %v, want one about line 500 alone", row, err)
		}
	}
}

// In a pipe, the row that shows the first to be broken may come much later.
func TestFirstRowOfCSVWithAnExtraFieldWaitsForTheSecond(t *testing.T) {
	t.Parallel()
	in := io.MultiReader(strings.NewReader("id,name,note\n1,Roth, Ben,\n"), strings.NewReader("2,anna,\n"))

	r, err := NewReader(in, Options{Format: CSV, MaxBytes: defaultLimit}).Next()
	if want := "line 3 has 3 fields, but line 2 has 4"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %s, %v; want an error with %q", r.Value, err, want)
	}
}

func TestBadCSVNamesItsCause(t *testing.T) {
	t.Parallel()
	manyRows := "a,b\n" + strings.Repeat("1,2\n", 30)
	for _, c := range []struct {
		options     Options
		input, want string
		before      int
	}{
		{Options{}, "Orders\nid,name\n1,anna\n", "if line 1 is a title", 0},
		{Options{}, "\nOrders\n\nof May\nid;name\n1;anna\n", "if line 2 is a title", 0},
		{Options{}, "Orders;;\n;of May;\n;;\nid;name;note\n", "if line 1 is a title", 0},
		{Options{}, strings.Repeat("Orders\n", 21) + "\nid;name\n", "line 23 has ';'", 20},
		{Options{}, "name\nanna\nRoth, Ben\nLee, Kim\n", "line 3 has ','", 0},
		{Options{}, "id,name\n1,anna\n\nid;name\n2;ben\n", "line 4 has 1 field", 0},
		{Options{}, "01.03.2027;-12,50\n", "--csv-columns", 0},
		{Options{CSVColumns: []string{"a", "b"}}, "1,2,3\n", "line 1 has 3 fields, but --csv-columns has 2", 0},
		{Options{CSVColumns: []string{"a", "b"}}, "1,2\r3,4\r5,\"x\ny\"\r", "CR alone", 0},
		{Options{}, "id;debit;credit\n1;5;0\nid; credit;debit\n2;7;0\n", "line 3 has the names of the columns in another order", 1},
		{Options{}, "id,name\n1,anna\n2,Roth,\n", "line 3 has 3 fields", 0},
		{Options{}, "id,name\n1,anna,\n2,Roth, Ben\n", "line 3 has a value in column 3", 0},
		{Options{}, "id,name,\n1,anna\n2,Roth, Ben\n", "line 3 has 3 fields", 0},
		{Options{}, "Orders, May\n\"id\";\"name\"\n", "if line 1 is a title", 0},
		{Options{}, "Report,Orders\nMonth,May\nid,name,note\n", "if line 1 is a title", 0},
		{Options{RecordKeyAt: new("/name")}, "Orders\nid,name\n", "if line 1 is a title", 0},
		{Options{}, "id,name, name\n", `repeats the name "name", in columns 2 and 3`, 0},
		{Options{}, "id;price, net\n1;2\n", "has both ',' and ';', so choose its separator with --csv-separator", 0},
		{Options{}, "a|b\n1|2\n", "--csv-separator '|'", 0},
		{Options{}, ",_row\n0,1\n", "line 2 has a value in column 1, which has no name", 0},
		{Options{}, "a,,b\n0,1,2\n", "line 2 has a value in column 2, which has no name", 0},
		{Options{}, manyRows + "\"x\ny\",2\n3\n", "line 34 has 1 field, but the header in line 1 has 2", 31},
		{Options{}, manyRows + "1,2,3\n", "line 32 has 3 fields", 30},
		{Options{}, "a,b\n1,2\n3,Malm\xf6\n", "line 3 is not UTF-8", 1},
		{Options{}, "a,b\n1,2\n5\",\"C\" Street\n4,\"x\"\n", "line 3 is not valid CSV", 1},
		{Options{}, "a,b\n1,2\n3,\"open\n4,\"x\"\n", "line 3 is not valid CSV", 1},
		{Options{}, "a,b\n1,2\n3, \"x\"\n", "a space before its first quote", 1},
		{Options{}, "a,b\n1,2\n5\",\"open\n4,5\n", "line 3 opens a quote that is never closed", 1},
		{Options{}, "a,b\n1,2\n3,\"open\n4,5\n", "line 3 opens a quote that is never closed", 1},
		{Options{}, "\"a,b\n1,2\n", "line 1 opens a quote that is never closed", 0},
		{Options{}, "a,b\r1,\"x\ny\"\r", "CR alone", 0},
		{Options{}, "a,b\r1,\"x\ny\"\r2,z", "CR alone", 0},
		{Options{}, "\"a\";\"b\"\r1,5;\"x\ny\"\r2;z", "CR alone", 0},
		{Options{MaxBytes: 50}, "a,b\n1,\"" + manyRows, "line 2 begins a row of more than 50 bytes", 0},
		{Options{Grows: true}, "a,b\n1,2\n3,4", "line 3 has no line feed", 1},
		{Options{RecordKeyAt: new("/customer")}, "id,a/b\n1,anna\n", "no column for --key-from /customer, but has /id, /a~1b", 0},
		{Options{IdempotencyKeyAt: new("/id"), AnyLine: true}, "ID\n1\n", "no column for --idempotency-key-from /id", 0},
	} {
		c.options.Format = CSV
		got, err := readValues(c.options, c.input)
		if len(got) != c.before || err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %d records, %v; want %d, and an error with %q", testkit.Brief(c.input), len(got), err, c.before, c.want)
		}
	}
}

// The pipe stays open, so a reader that wants more than the row never returns.
func TestRowOfCSVIsReturnedAtOnce(t *testing.T) {
	t.Parallel()
	in, source := io.Pipe()
	reader := NewReader(in, Options{Format: CSV, MaxBytes: defaultLimit})

	for i, text := range []string{"a,b\n1,\"x\ny\"\n", "\n1,\"x\ny\"\n"} {
		go func() { _, _ = io.WriteString(source, text) }()

		r, err := reader.Next()
		if line := 2 + 3*i; string(r.Value) != `{"a":"1","b":"x\ny"}` || r.At.Line != line || err != nil {
			t.Errorf("got %s in %v, %v; want the row of line %d", r.Value, r.At, err, line)
		}
	}
}

// Any input gives objects of strings or an error, and any text survives as a field.
func FuzzCSV(f *testing.F) {
	for _, seed := range []string{"a;b\n1;\"x\n\"\"\"\n", "sep=,\n,a\n,\n", "\"", "a\tb,c", "T\n\n,a\n5\",\"\n\"\n"} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, text string) {
		var row map[string]string
		values, _ := readValues(Options{Format: CSV}, text)
		for _, value := range values {
			if err := json.Unmarshal([]byte(value), &row); err != nil {
				t.Fatalf("%q gives %s: %v", text, value, err)
			}
			if !isJSON([]byte(value)) { // the reader relies on this without checking
				t.Fatalf("%q gives %s, which cannot be stored as JSON", text, value)
			}
		}

		if !utf8.ValidString(text) || strings.ContainsAny(text, "\r\x00\ufeff") {
			return
		}
		var file strings.Builder
		if err := csv.NewWriter(&file).WriteAll([][]string{{"id", "text"}, {"1", text}}); err != nil {
			t.Fatal(err)
		}

		values, err := readValues(Options{Format: CSV}, file.String())
		if err != nil || len(values) != 1 || json.Unmarshal([]byte(values[0]), &row) != nil || row["text"] != text {
			t.Errorf("the field %q was read as %q, %v", text, values, err)
		}
	})
}
