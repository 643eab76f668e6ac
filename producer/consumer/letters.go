package consumer

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	mathrand "math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// maxDelay is the longest time between two attempts, unless RetryDelay is longer.
const maxDelay = time.Minute

// checkLetterTopic fails if the dead-letter topic is missing, and warns if it is closed. The first
// letter may come months after the start, and its refusal ends the run.
func (j *job) checkLetterTopic(ctx context.Context) error {
	t, err := j.client.Topic(ctx, j.DeadLetterTopic)
	if err != nil {
		return fmt.Errorf("the dead-letter topic: %w", err)
	}
	if j.letterPartitions = t.Partitions; t.ClosedAt != "" {
		slog.Default().WarnContext(ctx, "oncelog: this worker will stop at its first dead letter, because the topic for them is closed",
			slog.String("topic", j.DeadLetterTopic))
	}
	return nil
}

// interrupted reports whether an error of the handler only says that its lease or its run has ended.
func (w *worker) interrupted(l *lease, err error) bool {
	return l.ended || errors.Is(err, l.calling.Err()) || w.retries && l.calling.Err() != nil
}

// countFailure logs a failed attempt. It returns the delay before the next one, and whether there should be none.
func (w *worker) countFailure(l *lease, offset int64, attempt int, err error) (delay time.Duration, last bool) {
	w.callbacks = append(w.callbacks, func() {
		slog.Default().WarnContext(w.calling, "oncelog: the handler has failed",
			slog.String("record", w.origin(l, offset)), slog.String("consumer", w.Name), slog.Int("attempt", attempt), slog.Any("error", err))
	})
	seconds := min(w.RetryDelay.Seconds()*float64(int(1)<<min(attempt-1, 30)), max(maxDelay, w.RetryDelay).Seconds())
	jitter := 0.8 + 0.4*mathrand.Float64()
	return time.Duration(seconds * jitter * float64(time.Second)), w.DeadLetterTopic != "" && attempt >= w.MaxAttempts
}

func (j *job) origin(l *lease, offset int64) string {
	return fmt.Sprintf("%s/%d/%d", j.Topic, l.partition, offset)
}

// letter is what is stored in place of a record that is given up.
type letter struct {
	offset    int64
	partition int // in the dead-letter topic
	bytes     int
	// forms are tried in order. The first is a copy of the record. One that barely fits leaves no room for the letter's
	// headers, and would block its key for ever. So the second has only those and the record key, and the third is as
	// short as can be.
	forms []openapi.AppendRecord
}

func (j *job) newLetter(l *lease, r *producer.Stored, failure error) letter {
	headers := func(longest int) []openapi.Header {
		reason := failure.Error()
		return []openapi.Header{
			{Name: "oncelog-origin", Value: j.origin(l, r.Offset)},
			{Name: "oncelog-error", Value: strings.ToValidUTF8(reason[:min(len(reason), longest)], "?")},
			{Name: "oncelog-consumer", Value: j.Name},
		}
	}
	added, omitted := headers(1000), openapi.Header{Name: "oncelog-omitted", Value: "true"}
	short := openapi.AppendRecord{Key: r.JSON.Key, KeyBase64: r.JSON.KeyBase64, ValueBase64: new("")}
	whole := withValue(short, &r.Record)
	for _, h := range r.Headers {
		if !slices.ContainsFunc(added, func(own openapi.Header) bool { return own.Name == h.Name }) {
			whole.Headers = append(whole.Headers, openapi.Header(h))
		}
	}
	whole.Headers, short.Headers = append(whole.Headers, added...), append(added, omitted)
	shortest := openapi.AppendRecord{ValueBase64: new(""), Headers: append(headers(100), omitted)}

	partition := l.partition % j.letterPartitions
	if r.Key != nil {
		partition = batch.KeyPartition(r.Key, j.letterPartitions)
	}
	return letter{
		offset: r.Offset, partition: partition, bytes: sizeOf(&r.Record) + len(added[0].Value) + len(added[1].Value),
		forms: []openapi.AppendRecord{whole, short, shortest},
	}
}

// withValue returns a record with the very bytes of another's value, in the same form.
func withValue(to openapi.AppendRecord, r *producer.Record) openapi.AppendRecord {
	to.ValueBase64 = nil
	switch {
	case r.Value == nil:
		to.Value = []byte("null")
	case r.ValueFormat == producer.FormatText:
		to.ValueText = new(string(r.Value))
	default:
		to.ValueBase64 = new(base64.StdEncoding.EncodeToString(r.Value))
	}
	if r.ContentType != "" {
		to.ContentType = &r.ContentType
	} else if r.ValueFormat == producer.FormatJSON {
		to.ContentType = new("application/json")
	}
	return to
}

// storeLetters stores letters in one transaction with a commit that passes their records. The server refuses that if one is
// passed already, so no record gets two letters. Only a single letter is also tried in its shorter forms.
func (w *worker) storeLetters(letters []letter, c openapi.TransactionCommit) (err error) {
	for form := range letters[0].forms {
		q, key := openapi.TransactionRequest{Commits: []openapi.TransactionCommit{c}}, rand.Text()
		for _, l := range letters {
			i := slices.IndexFunc(q.Appends, func(a openapi.TransactionAppend) bool { return a.Partition == int64(l.partition) })
			if i < 0 {
				i, q.Appends = len(q.Appends), append(q.Appends, openapi.TransactionAppend{Topic: w.DeadLetterTopic, Partition: int64(l.partition)})
			}
			q.Appends[i].Records = append(q.Appends[i].Records, l.forms[form])
		}
		err = w.Retry(w.writing, func() error {
			_, err := w.client.Transaction(w.writing, key, q)
			return err
		})
		if len(letters) > 1 || !blamesContent(err) {
			break
		}
	}
	return err
}

// failAtLetter ends the run because a letter could not be stored.
func (w *worker) failAtLetter(l *lease, offset int64, err error) {
	if !errors.Is(err, context.Canceled) { // the record is just tried again by the next run
		w.fail(&w.commitErr, fmt.Errorf("the dead letter for %s cannot be stored: %w", w.origin(l, offset), err))
	}
}

// blamesContent reports whether the server or a proxy has refused a transaction as malformed or too large.
func blamesContent(err error) bool {
	e, ok := errors.AsType[*producer.Error](err)
	return ok && (e.Code == producer.CodeInvalidArgument || e.Status == http.StatusBadRequest || e.Status == http.StatusRequestEntityTooLarge)
}
