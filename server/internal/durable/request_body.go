package durable

import (
	"bytes"
	"encoding/json/jsontext"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store/batch"
)

// requestBody is the decoded body of a PUT or POST request.
type requestBody struct {
	empty bool        // whether the request body has zero length
	batch batch.Batch // holds no records if the body is empty, an empty JSON array, or invalid
	// err says why the body cannot be stored. An append reports it only after the duplicate check, because a
	// retry of a stored append must succeed regardless of its body.
	err error
}

// decodeBody reads the request body into a batch, and attaches the given record headers to the last record.
func (c *streamRequest) decodeBody(t place.Type, headers []batch.Header) (out requestBody) {
	out.err = c.x.Decode(func(body []byte) (err error) {
		out.empty = len(body) == 0
		if !out.empty {
			out.batch, err = bodyToBatch(body, t, headers)
		}
		return err
	})
	return out
}

// bodyToBatch converts a non-empty request body into a batch. An array sent as application/json becomes one
// record per element, and any other body becomes a single record.
func bodyToBatch(body []byte, t place.Type, headers []batch.Header) (batch.Batch, error) {
	values := [][]byte{body}
	if t.Media == place.MediaJSON {
		var err error
		if values, err = splitJSONMessages(body); len(values) == 0 {
			return batch.Batch{}, err
		}
	}

	var b batch.Builder
	for i, value := range values {
		rec := batch.Record{Timestamp: batch.NoTimestamp, Value: value, ValueForm: batch.FormRaw, ContentType: t.Field}
		if t.Media == place.MediaJSON {
			place.SetValue(&rec, t, value)
		}
		if i == len(values)-1 {
			rec.Headers = headers
		}
		b.Add(&rec)
	}
	return b.Build(), nil
}

// splitJSONMessages returns the elements of a top-level JSON array, or the whole body if it is any other JSON
// value. The results are subslices of body.
func splitJSONMessages(body []byte) ([][]byte, error) {
	text, err := codec.JSONText(body)
	if err != nil {
		return nil, err
	}
	if !jsontext.Value(text).IsValid(place.Lenient) {
		return nil, problem.Malformed("", "is not valid JSON")
	}

	if bytes.TrimSpace(text)[0] != '[' {
		return [][]byte{body}, nil
	}
	return codec.Elements(text)
}
