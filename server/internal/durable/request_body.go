package durable

import (
	"bytes"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store/batch"
)

// requestBody is the body of a PUT or POST.
type requestBody struct {
	empty bool        // it has no bytes
	batch batch.Batch // without records if it is empty, [] or faulty
	// err is why it cannot be stored. A POST reports that last, because a retry succeeds whatever its body is.
	err error
}

// decodeBody reads the request's body. Its last record gets the headers.
func (c *streamRequest) decodeBody(t place.Type, headers []batch.Header) (out requestBody) {
	out.err = c.x.Decode(func(body []byte) (err error) {
		if out.empty = len(body) == 0; !out.empty {
			out.batch, err = bodyToBatch(body, t, headers)
		}
		return err
	})
	return out
}

// bodyToBatch turns a body that is not empty into records.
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

// splitJSONMessages returns the elements of an outer JSON array, or else the one value of the body. They are parts of body.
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
