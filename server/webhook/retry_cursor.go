package webhook

import (
	"encoding/base64"
	"fmt"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/store"
)

// retryTokenFormat is the text of a page token before it is encoded: a partition, an offset and a time.
const retryTokenFormat = "retry:%d/%d/%d"

// A retryCursor says which dead letters a series of retry requests has yet to handle.
type retryCursor struct {
	from letters.Position // of the next original record
	// untilMs is the time of the newest dead letter that was open at the first request. Without this limit, a retry
	// would never end if its copies went to the original topic and failed again.
	untilMs int64
}

// startRetryCursor returns the cursor at which a request's page starts.
func startRetryCursor(view letters.ConsumerView, in *openapi.RetryRequest) (c retryCursor, _ error) {
	if in.PageToken != "" {
		return parseRetryCursor(in.PageToken)
	}

	if in.Offset != nil {
		c.from = letters.Position{Partition: *in.Partition, Offset: *in.Offset}
		if letter, _ := view.Find(c.from); letter == nil && view.Complete() {
			return c, store.Errorf(store.CodeInvalidArgument,
				"the consumer has no dead letter for partition %d offset %d of the original topic", *in.Partition, *in.Offset)
		}
	}

	for letter := range view.Unresolved(c.from) {
		c.untilMs = max(c.untilMs, letter.AtMs)
	}
	return c, nil
}

func (c retryCursor) pageToken() string {
	text := fmt.Appendf(nil, retryTokenFormat, c.from.Partition, c.from.Offset, c.untilMs)
	return base64.RawURLEncoding.EncodeToString(text)
}

func parseRetryCursor(token string) (c retryCursor, _ error) {
	text, err := base64.RawURLEncoding.DecodeString(token)
	if err == nil {
		_, err = fmt.Sscanf(string(text), retryTokenFormat, &c.from.Partition, &c.from.Offset, &c.untilMs)
	}

	isNegative := c.from.Partition < 0 || c.from.Offset < 0 || c.untilMs < 0
	if err != nil || isNegative || c.pageToken() != token {
		return c, problem.Malformed("/pageToken", "is not the nextPageToken of a retry")
	}
	return c, nil
}
