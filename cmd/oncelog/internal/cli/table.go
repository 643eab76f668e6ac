package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
)

// writeTable prints the table of [WriteItems].
func writeTable[T any](w io.Writer, items []T, columns string) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	head := regexp.MustCompile(`\w+\.`).ReplaceAllString(columns, "")
	head = regexp.MustCompile(`[A-Z]`).ReplaceAllString(head, "_$0")
	fmt.Fprintln(table, strings.ReplaceAll(strings.ToUpper(head), " ", "\t"))

	paths := strings.Fields(columns)
	// A name that an object has twice, or invalid UTF-8, is no reason not to show a row.
	options := []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}
	var decoder jsontext.Decoder
	for _, item := range items {
		text, err := json.Marshal(item)
		if err != nil {
			return err
		}

		row := slices.Repeat([]string{emptyCell}, len(paths))
		decoder.Reset(bytes.NewBuffer(text), options...)
		if err := fillCells(row, paths, &decoder, ""); err != nil {
			return err
		}
		fmt.Fprintln(table, strings.Join(row, "\t"))
	}
	return table.Flush()
}

const emptyCell = "-"

// fillCells reads the decoder's next value in one pass. It puts the value, or its fields at any depth, into the cells
// of row that have their dotted paths. path is that of the value itself.
func fillCells(row, paths []string, decoder *jsontext.Decoder, path string) error {
	if i := slices.Index(paths, path); i >= 0 {
		value, err := decoder.ReadValue()
		// Sanitize each cell before the table is laid out, because a tab or a newline in a value would end the cell.
		row[i] = SanitizeLine(formatTableCell(value, path))
		return err
	}
	if decoder.PeekKind() != '{' {
		return decoder.SkipValue()
	}

	if path != "" {
		path += "."
	}
	if _, err := decoder.ReadToken(); err != nil {
		return err
	}

	for {
		name, err := decoder.ReadToken()
		if err != nil || name.Kind() == '}' {
			return err
		}
		if err := fillCells(row, paths, decoder, path+name.String()); err != nil {
			return err
		}
	}
}

// formatTableCell formats the JSON value of the field at a dotted path. A list of objects is shown as its length.
func formatTableCell(text []byte, path string) string {
	var value any
	_ = json.Unmarshal(text, &value) // the caller has just encoded text, so it is valid JSON
	switch v := value.(type) {
	case nil:
		return emptyCell
	case string:
		return cmp.Or(v, emptyCell)
	case []any:
		if len(v) > 0 && reflect.TypeOf(v[0]) == reflect.TypeFor[string]() {
			return strings.Trim(strings.ReplaceAll(string(text), `"`, ""), "[]")
		}
		return strconv.Itoa(len(v))
	case float64:
		if strings.HasSuffix(path, "bytes") {
			return ByteSize(v).String()
		}
	}
	return string(text)
}
