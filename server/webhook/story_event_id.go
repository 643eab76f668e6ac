package webhook

import (
	"net/http"
	"slices"

	"github.com/oncelog/oncelog/server/webhook/internal/event"
	"github.com/oncelog/oncelog/store/batch"
)

// eventIDOf returns the ID of the event that a record holds, or "" if the record does not contain it. src may be nil.
//
// The record's marker has only a digest of the ID, so the ID is read from where the source takes it. The digest then
// rules out a wrong value, which the source would find if its settings have changed.
func (src *Source) eventIDOf(topic string, r *batch.Record) string {
	if src == nil || src.isUndecryptable() {
		return ""
	}

	header := http.Header{}
	for _, h := range r.Headers {
		header.Add(h.Name, h.Value)
	}

	marker := event.NewMarker(topic)
	for _, from := range src.parser.idFrom {
		id, err := from.Text(header, r.Value)
		if err == nil && !from.IsDigest() && slices.Contains(r.Headers, marker.Header(id)) {
			return id
		}
	}
	return ""
}
