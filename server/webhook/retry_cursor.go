package webhook

import (
	"encoding/base64"
	"fmt"
	"iter"
	"slices"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/store"
)

// retryCursorFormat is the text of a page token before it is encoded: a partition, an offset and three times.
const retryCursorFormat = "retry:%d/%d/%d/%d/%d"

// A retry handles the oldest dead letters in one pass over the original partitions, and then starts the next pass.
// Closed dead letters are stored as ranges of offsets in the dead-letter topic, where the partitions are interleaved.
// Finishing one partition before the next could therefore need more ranges than fit into their setting.
//
// A pass has about as many dead letters as that setting has space for, within these limits.
const (
	retryPassMinLetters = 50
	retryPassMaxLetters = 10_000
	// retryPassBytesPerLetter is half of a long range. At worst, every other dead letter of a pass starts a range.
	retryPassBytesPerLetter = 16
)

// A retryCursor says which dead letters a series of retry requests has yet to handle.
type retryCursor struct {
	from letters.Position // of the next original record
	// passFirstMs and passLastMs are the earliest and the latest time of the dead letters that the current pass covers.
	passFirstMs, passLastMs int64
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
	if in.Offset != nil {
		c.passLastMs = c.untilMs
		return c, nil
	}
	return startRetryPass(view, 0, c.untilMs), nil
}

// startRetryPass returns the cursor for a pass over the oldest open dead letters from the time firstMs on.
func startRetryPass(view letters.ConsumerView, firstMs, untilMs int64) retryCursor {
	var times []int64
	for letter := range view.Unresolved(letters.Position{}) {
		if firstMs <= letter.AtMs && letter.AtMs <= untilMs {
			times = append(times, letter.AtMs)
		}
	}

	c := retryCursor{passFirstMs: firstMs, passLastMs: untilMs, untilMs: untilMs}
	passLetters := min(max(view.SpareBytes()/retryPassBytesPerLetter, retryPassMinLetters), retryPassMaxLetters)
	if len(times) > passLetters {
		slices.Sort(times)
		c.passLastMs = times[passLetters-1]
	}
	return c
}

// restOfPass yields the dead letters that the current pass has yet to handle, in the order of their originals.
//
// After a seek, a record can have a newer dead letter than the records behind it. The pass includes that one too, so
// that they do not overtake it.
func (c retryCursor) restOfPass(view letters.ConsumerView) iter.Seq[*letters.DeadLetter] {
	endOffsets := map[int]int64{}
	for letter := range view.Unresolved(c.from) {
		if letter.AtMs <= c.passLastMs {
			endOffsets[letter.Original.Partition] = letter.Original.Offset + 1
		}
	}

	return func(yield func(*letters.DeadLetter) bool) {
		for letter := range view.Unresolved(c.from) {
			isPending := c.passFirstMs <= letter.AtMs && letter.AtMs <= c.untilMs
			if isPending && letter.Original.Offset < endOffsets[letter.Original.Partition] && !yield(letter) {
				return
			}
		}
	}
}

func (c retryCursor) pageToken() string {
	text := fmt.Appendf(nil, retryCursorFormat, c.from.Partition, c.from.Offset, c.passFirstMs, c.passLastMs, c.untilMs)
	return base64.RawURLEncoding.EncodeToString(text)
}

func parseRetryCursor(token string) (c retryCursor, _ error) {
	text, err := base64.RawURLEncoding.DecodeString(token)
	if err == nil {
		_, err = fmt.Sscanf(string(text), retryCursorFormat,
			&c.from.Partition, &c.from.Offset, &c.passFirstMs, &c.passLastMs, &c.untilMs)
	}

	isNegative := c.from.Partition < 0 || min(c.from.Offset, c.passFirstMs, c.passLastMs, c.untilMs) < 0
	if err != nil || isNegative || c.pageToken() != token {
		return c, problem.Malformed("/pageToken", "is not the nextPageToken of a retry")
	}
	return c, nil
}
