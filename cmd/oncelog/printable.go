package main

import (
	"bytes"
	"encoding/base64"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// printable is a record as consume prints it. A JSON value loses its whitespace there, so one that has any also gets
// valueBase64, with its exact bytes. The server has added that already, unless it is older than 0.5.
func printable(r *producer.Stored) openapi.TopicRecord {
	out := openapi.TopicRecord{Partition: *r.Partition, StoredRecord: *r.JSON}
	if out.ValueBase64 == nil && r.ValueFormat == producer.FormatJSON && bytes.ContainsAny(r.Value, " \t\r\n") && len(input.Compact(r.Value)) != len(r.Value) {
		out.ValueBase64 = new(base64.StdEncoding.EncodeToString(r.Value))
	}
	return out
}
