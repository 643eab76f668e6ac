package producer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/oncelog/oncelog/openapi"
)

// EachRequest is a list of values in which each has an idempotency key of its own.
type EachRequest struct {
	// KeyFrom says where the idempotency key of a value is: "each:" and a JSON pointer, such as "each:/id", or
	// "each:digest" for its bytes.
	KeyFrom string
	// Values are JSON. Each becomes a record.
	Values [][]byte
	// Partition is that of all records. Nil: the server chooses one.
	Partition *int
	// Key is the record key of all records. Nil: none.
	Key []byte
}

// AppendEach stores the values whose idempotency keys the topic does not know yet, in their order, as one batch. So any
// value may be sent again, also among others; see [Retry]. The answer counts those that were stored and those that
// were left out. The server needs the capability record-keys.
func (c *Client) AppendEach(ctx context.Context, topic string, e EachRequest) (out openapi.AppendRecordResponse, err error) {
	r := call{method: http.MethodPost, path: path("topics", topic, "records"), query: url.Values{"idempotencyKeyFrom": {e.KeyFrom}}}
	if !strings.HasPrefix(e.KeyFrom, "each:") {
		return out, r.unsent(fmt.Errorf("KeyFrom is %q; it must be each: and a JSON pointer such as each:/id, or each:digest", e.KeyFrom))
	}
	if i := slices.IndexFunc(e.Values, func(v []byte) bool { return !json.Valid(v) }); i >= 0 {
		return out, r.unsent(fmt.Errorf("value %d is not JSON", i+1))
	}
	if e.Partition != nil {
		r.query.Set("partition", strconv.Itoa(*e.Partition))
	}
	if e.Key != nil {
		r.query.Set("key", string(e.Key))
	}
	r.header = http.Header{"Content-Type": {"application/x-ndjson"}} // which keeps the white space around a value
	r.body = bytes.Join(e.Values, []byte("\n"))
	if bytes.Count(r.body, []byte("\n")) > max(len(e.Values)-1, 0) { // some have several lines
		r.header.Set("Content-Type", "application/json")
		r.body = slices.Concat([]byte("["), bytes.Join(e.Values, []byte(",")), []byte("]"))
	}
	c.compress(&r)
	r.fits = func() error {
		if out.Topic != topic || out.Duplicates == nil || out.Count+*out.Duplicates != int64(len(e.Values)) {
			return errors.New("it belongs to another request")
		}
		return nil
	}
	_, err = c.do(ctx, r, &out)
	return out, err
}
