package cli

import (
	"encoding/json"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestTableCells(t *testing.T) {
	item := json.RawMessage(`{"other":{"name":"x"},"name":"a","totals":{"records":3},"none":null,"empty":"",` +
		`"scopes":["read","admin"],"parts":[{},{}]}`)
	var out strings.Builder

	err := writeTable(&out, []json.RawMessage{item}, "totals.records name none.inner missing empty scopes parts")

	_, row, _ := strings.Cut(out.String(), "\n")
	want := []string{"3", "a", "-", "-", "-", "read,admin", "2"}
	if got := strings.Fields(row); err != nil || !slices.Equal(got, want) {
		t.Errorf("got the cells %q and the error %v, want %q", got, err, want)
	}
}

func TestTableParsesARowOnce(t *testing.T) {
	topics := slices.Repeat([]openapi.Topic{{Name: "orders", Totals: &openapi.TopicTotals{}}}, 100)
	allocationsPerRow := func(columns string) float64 {
		return testing.AllocsPerRun(1, func() {
			if err := writeTable(io.Discard, topics, columns); err != nil {
				t.Fatal(err)
			}
		}) / float64(len(topics))
	}

	one := allocationsPerRow("name")
	six := allocationsPerRow("name id partitions totals.records totals.parked totals.consumers")

	if perCell := (six - one) / 5; perCell > 10 {
		t.Errorf("each further cell takes %.0f allocations, want at most 10", perCell)
	}
}
