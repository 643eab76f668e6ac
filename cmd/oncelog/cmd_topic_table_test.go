package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/openapi"
)

func TestTableOfTopicsCountsOffsetsOnAGateway(t *testing.T) {
	t.Parallel()
	for isGateway, wantHeader := range map[bool]string{false: "RECORDS", true: "OFFSETS"} {
		var out bytes.Buffer
		topic := openapi.Topic{Name: "t", Partitions: 1, IsGateway: isGateway, Totals: &openapi.TopicTotals{Records: 7}}
		must(t, writeTopics(&cli.Stdio{Out: &out}, cli.OutputFlags{}, topic))

		header, row, _ := strings.Cut(out.String(), "\n")
		if strings.Fields(header)[2] != wantHeader || strings.Fields(row)[2] != "7" {
			t.Errorf("got the table %q, want 7 under %s in its third column", &out, wantHeader)
		}
	}
}
