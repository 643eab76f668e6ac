package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/fanout"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/paging"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

type webhookPushResendCmd struct {
	topicConsumerArgs
	deadLetterSelectionFlags
	outputFlags
	connectionFlags
}

func (webhookPushResendCmd) Help() string {
	return `Makes one attempt to deliver each selected record with its original id, and prints the result. If the target accepts a record, its dead letter is marked as resolved. The consumer's positions do not change.

Records are resent in parallel, within the push's concurrency and rate limits. Records with the same key are resent in order.

The command exits with 1 unless all records were accepted. You can safely run it again.

A dead letter refers to the original record by its offset. If that offset now holds a different record, which can happen after oncelog copy, nothing is sent and the dead letter stays open.`
}

func (c *webhookPushResendCmd) Validate() error { return c.validateSelection() }

func (c *webhookPushResendCmd) Run(ctx context.Context, std *stdio, client *producer.Client) error {
	pages, err := c.fetchSelectedDeadLetters(ctx, client)
	if err != nil {
		return err
	}

	chosen, accepted, complete := 0, 0, true
	for _, page := range pages {
		r := deadLetterResender{
			cmd:         c,
			std:         std,
			client:      client,
			deadLetters: page.Items,
			results:     make([]*resendResult, len(page.Items)),
		}
		if err := r.run(ctx); err != nil {
			return err
		}
		chosen += len(page.Items)
		accepted += r.accepted
		complete = complete && page.Complete
	}

	switch {
	case accepted < chosen:
		return fmt.Errorf("the target has accepted %d of %s", accepted, pluralize(chosen, "record", "records"))
	case !complete:
		return errors.New(incompleteDeadLettersWarning)
	case accepted == 0:
		fmt.Fprintln(std.err, "oncelog: "+c.noDeadLettersMessage())
	}
	return nil
}

// fetchSelectedDeadLetters returns the dead letters that the flags select, page by page. Dead letters that must
// be resent in order carry the same queue number. The server numbers the queues separately for each page, so
// the pages must not be merged.
func (c *webhookPushResendCmd) fetchSelectedDeadLetters(
	ctx context.Context, client *producer.Client,
) ([]openapi.DeadLetterList, error) {
	if !c.hasAllOrKeyFlag() {
		letter := openapi.DeadLetter{Partition: *c.Partition, Offset: *c.Offset}
		return []openapi.DeadLetterList{{Complete: true, Items: []openapi.DeadLetter{letter}}}, nil
	}

	pages, err := paging.All(func(p producer.Page) (_ []openapi.DeadLetterList, _ *string, err error) {
		var page openapi.DeadLetterList
		if c.Key == "" {
			page, err = client.DeadLetters(ctx, c.Topic, c.Consumer, p)
		} else {
			page, err = client.DeadLettersOfKey(ctx, c.Topic, c.Consumer, c.Key, p)
		}
		return []openapi.DeadLetterList{page}, page.NextPageToken, err
	})
	return pages, c.explainUnsupportedKeyFlag(err)
}

// A deadLetterResender resends one page of dead letters concurrently, and prints the results in page order.
type deadLetterResender struct {
	cmd         *webhookPushResendCmd
	std         *stdio
	client      *producer.Client
	deadLetters []openapi.DeadLetter

	mu       sync.Mutex      // guards the fields below
	results  []*resendResult // one entry per dead letter; nil until its resend has finished
	printed  int             // the index of the next result to print
	accepted int
	failure  error // the first fatal error; no new resend starts once it is set
}

// A resendResult is the server's response to resending one dead letter, or an error that affects only that dead
// letter.
type resendResult struct {
	openapi.ResendResponse
	err error
}

// run resends the dead letters. The server assigns each one to a queue that preserves the order of its record
// key; queues run concurrently, and each queue is sent sequentially. An older server assigns no queues, so
// everything is sent sequentially.
func (r *deadLetterResender) run(ctx context.Context) error {
	var queues [][]int // for each resend queue, the indexes of the dead letters that are still to be sent
	queueIndex := map[int]int{}
	for i, l := range r.deadLetters {
		if _, known := queueIndex[l.ResendQueue]; !known {
			queueIndex[l.ResendQueue] = len(queues)
			queues = append(queues, nil)
		}
		queues[queueIndex[l.ResendQueue]] = append(queues[queueIndex[l.ResendQueue]], i)
	}

	err := fanout.Each(ctx, fanout.Numbers(len(queues)), func(q int) error {
		for ; len(queues[q]) > 0 && !r.hasFailed(); queues[q] = queues[q][1:] {
			if err := r.resend(ctx, queues[q][0]); err != nil {
				return err
			}
		}
		return nil
	})

	// Results are printed in order, so a resend that was aborted by an error holds back all later results.
	// Print those now.
	for ; r.printed < len(r.results); r.printed++ {
		r.printResult(r.printed)
	}
	return cmp.Or(r.failure, err)
}

func (r *deadLetterResender) hasFailed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failure != nil
}

// resend resends dead letter i. Results are printed in list order, so this one is printed only after all
// earlier dead letters have finished.
func (r *deadLetterResender) resend(ctx context.Context, i int) error {
	out, err := r.client.Resend(ctx, r.cmd.Topic, r.cmd.Consumer, r.deadLetters[i].Partition, r.deadLetters[i].Offset)
	if errors.Is(err, producer.CodeRateLimited) {
		return err // after a rate limit, fanout.Each retries the rest of this queue
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil && !(r.cmd.hasAllOrKeyFlag() && isPerRecordError(err)) {
		r.failure = cmp.Or(r.failure, err)
		return err
	}

	r.results[i] = &resendResult{out, err}
	if out.Result == openapi.ResendAccepted {
		r.accepted++
	}
	for ; r.printed < len(r.results) && r.results[r.printed] != nil; r.printed++ {
		r.printResult(r.printed)
	}
	return nil
}

// printResult prints the result of resending dead letter i, if there is one.
func (r *deadLetterResender) printResult(i int) {
	var err error
	switch l, result := &r.deadLetters[i], r.results[i]; {
	case result == nil:
	case result.err != nil:
		_, err = fmt.Fprintf(r.std.err, "oncelog: partition %d offset %d: %s\n",
			l.Partition, l.Offset, formatError(result.err))
	default:
		err = r.cmd.writeResult(r.std, resendOutputLine{l.Partition, l.Offset, result.ResendResponse})
	}
	r.failure = cmp.Or(r.failure, err)
}

// isPerRecordError reports whether a resend error affects only one record, so that the remaining records can
// still be resent.
func isPerRecordError(err error) bool {
	codes := []producer.Code{
		producer.CodeOffsetOutOfRange,
		producer.CodeUnknownPartition,
		producer.CodeRecordsDamaged,
		producer.CodeOverloaded,
	}
	return slices.ContainsFunc(codes, func(code producer.Code) bool { return errors.Is(err, code) })
}

// A resendOutputLine is what "push resend" prints for one record.
type resendOutputLine struct {
	Partition int   `json:"partition"`
	Offset    int64 `json:"offset"`
	openapi.ResendResponse
}

func (c *webhookPushResendCmd) writeResult(std *stdio, line resendOutputLine) error {
	if c.Output == outputJSON {
		return writeJSON(std.out, line)
	}

	detail := map[string]string{
		openapi.ResendGone:     cmp.Or(line.Reason, "the record has been deleted"), // an older server gives no reason
		openapi.ResendFiltered: "the push's filter excludes it",
		openapi.ResendWaiting:  "the push has yet to send it",
	}[line.Result]
	if a := line.Attempt; a != nil {
		detail = a.ID + "  " + formatAttemptResult(a)
	}

	_, err := fmt.Fprintf(std.out, "partition %d offset %d  %s  %s\n", line.Partition, line.Offset, line.Result, detail)
	return err
}

// formatAttemptResult describes a webhook delivery attempt by its HTTP status and response body, or by its
// error if there was no response.
func formatAttemptResult(a *openapi.PushAttempt) string {
	if a.Status == nil {
		return stringOrEmpty(a.Error)
	}
	return formatStatusWithBody(strings.TrimSpace(fmt.Sprint(*a.Status, " ", http.StatusText(*a.Status))), a.Answer)
}

func formatStatusWithBody(status string, body *string) string {
	if text := strings.TrimSpace(stringOrEmpty(body)); text != "" {
		return status + ": " + text
	}
	return status
}
