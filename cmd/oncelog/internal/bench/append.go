// Package bench measures an oncelog server through its HTTP API. It checks every answer, because
// a rate with wrong answers means nothing.
package bench

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// Target is the server to measure.
type Target struct {
	URL   string
	Token string      // bearer token; "": none
	TLS   *tls.Config // for https

	Topic      string
	Partitions int
	// Client is for other requests to the same server. nil: the server is ServeNothing, and only
	// the status of its answers is checked.
	Client *producer.Client
}

// Load describes the appends.
type Load struct {
	Connections  int // each has its own producer, one partition, and one request at a time
	RecordBytes  int
	BatchRecords int
	Retries      float64       // share of batches that are sent again after their answer
	Keys         bool          // each has an Idempotency-Key instead of a sequence
	Duration     time.Duration // after a tenth of it to warm up
}

var errWrongResponse = errors.New("wrong answer")

// producerConn appends the batches of one producer to one partition.
type producerConn struct {
	*rawHTTPConn
	load           *Load
	checkResponses bool
	partition      int
	headerPrefix   []byte // the header of a request before the sequence
	headerSuffix   string // the header of a request after the sequence
	body           []byte

	nextSeq      int64          // of the next record
	lastOffset   int64          // highest offset so far
	resendCredit float64        // when it reaches 1, the next batch is sent twice
	acked        offsetChecksum // includes the warm-up
	stats        requestStats   // does not include the warm-up
}

// offsetChecksum sums up the offsets that the answers have given for a partition. If the number of
// offsets and their sum are right, no offset is missing or was given twice.
type offsetChecksum struct {
	records   int64
	offsetSum uint64 // sum of the offsets, modulo 2^64
}

func (s *offsetChecksum) addRange(from, to int64) {
	s.records += to - from
	for ; from < to; from++ {
		s.offsetSum += uint64(from)
	}
}

// measureAppends measures appends for load.Duration or until ctx ends. It also returns the offsets in the
// answers, for each partition.
func (t *Target) measureAppends(ctx context.Context, load *Load) (*Result, []offsetChecksum, error) {
	connections, err := t.connectProducers(ctx, load)
	defer func() {
		for _, c := range connections {
			c.conn.Close() //nolint:errcheck // no request is in progress
		}
	}()
	if err != nil {
		return nil, nil, err
	}
	begin := time.Now().Add(load.Duration / 10)
	group, running := errgroup.WithContext(ctx)
	for _, c := range connections {
		group.Go(func() error { return c.appendLoop(running, begin, begin.Add(load.Duration)) })
	}
	err = group.Wait()
	took := max(min(time.Since(begin), load.Duration), 1)
	stats, all := make([]requestStats, len(connections)), make([]offsetChecksum, t.Partitions)
	for i, c := range connections {
		stats[i] = c.stats
		all[c.partition].records += c.acked.records
		all[c.partition].offsetSum += c.acked.offsetSum
	}
	return summarizeStats(stats, took), all, err
}

// connectProducers opens the connections and gives each a producer.
func (t *Target) connectProducers(ctx context.Context, load *Load) (all []*producerConn, err error) {
	content, media := load.requestBody()
	for n := range load.Connections {
		var id openapi.ProducerID
		if t.Client != nil {
			if id, err = t.Client.AllocateProducer(ctx); err != nil {
				return all, err
			}
		}
		conn, err := dial(ctx, t, media)
		if err != nil {
			return all, err
		}
		p := n % t.Partitions
		path := fmt.Sprintf("%s/topics/%s/partitions/%d/batches", conn.pathPrefix, t.Topic, p)
		rest := fmt.Sprintf("%sContent-Length: %d\r\n", conn.commonHeaders, len(content))
		c := &producerConn{
			rawHTTPConn: conn, load: load, checkResponses: t.Client != nil, partition: p, body: content, lastOffset: -1, stats: newRequestStats(),
			headerPrefix: fmt.Appendf(nil, "POST %s?pid=%d&epoch=%d&baseSeq=", path, id.PID, id.Epoch), headerSuffix: " HTTP/1.1\r\n" + rest + "\r\n",
			resendCredit: float64(n) / float64(load.Connections), // not all at the same time
		}
		if load.Keys {
			c.headerPrefix, c.headerSuffix = fmt.Appendf(nil, "POST %s HTTP/1.1\r\n%sIdempotency-Key: bench-%d-", path, rest, id.PID), "\r\n\r\n"
		}
		all = append(all, c)
	}
	return all, nil
}

// requestBody returns the body of all requests: the value of one record, or a binary batch.
func (l *Load) requestBody() (content []byte, media string) {
	value := make([]byte, l.RecordBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	if l.BatchRecords == 1 {
		return value, "application/octet-stream"
	}
	var b batch.Builder
	for range l.BatchRecords {
		b.Add(&batch.Record{Value: value, Timestamp: batch.NoTimestamp})
	}
	return b.Build().Bytes, batch.ContentType
}

// appendLoop appends one batch after another until end. It counts those that were sent after begin, and
// at least one.
func (c *producerConn) appendLoop(ctx context.Context, begin, end time.Time) error {
	n := int64(c.load.BatchRecords)
	for start := time.Now(); ctx.Err() == nil && (start.Before(end) || c.stats.latencies.TotalCount() == 0); {
		response, refused, err := c.sendWithRetry(start)
		if err != nil {
			return err
		}
		now := time.Now()
		if err := c.checkAppendResponse(response, refused); err != nil {
			return err
		}
		if !start.Before(begin) {
			c.stats.recordRequest(now.Sub(start), n, n*int64(c.load.RecordBytes))
		}
		if c.resendCredit += c.load.Retries; c.resendCredit >= 1 {
			c.resendCredit--
			if err := c.resendAsDuplicate(response); err != nil {
				return err
			}
			now = time.Now()
		}
		c.nextSeq += n
		start = now
	}
	return nil
}

// sendWithRetry sends the next batch until the server accepts it. refused says that it needed more than
// one attempt.
func (c *producerConn) sendWithRetry(start time.Time) (response []byte, refused bool, err error) {
	const pause = 10 * time.Millisecond
	for ; ; refused = true {
		status, response, err := c.sendBatch()
		if err != nil || status == http.StatusOK {
			return response, refused, err
		}
		var p openapi.Problem
		if json.Unmarshal(response, &p) != nil || !p.Retryable || time.Since(start) > requestTimeout {
			return nil, true, fmt.Errorf("an append was refused: status %d: %.500s", status, response)
		}
		c.stats.refused++
		time.Sleep(pause)
	}
}

// sendBatch sends the next batch once.
func (c *producerConn) sendBatch() (status int, response []byte, err error) {
	head := append(strconv.AppendInt(c.headerPrefix, c.nextSeq, 10), c.headerSuffix...)
	c.headerPrefix = head[:len(c.headerPrefix)] // reuses the memory for the next request
	return c.roundTrip(head, c.body)
}

// checkAppendResponse checks the answer to a batch. It may be a duplicate only if the batch was sent before.
func (c *producerConn) checkAppendResponse(response []byte, sentBefore bool) error {
	if !c.checkResponses {
		return nil
	}
	n := int64(c.load.BatchRecords)
	base, last, next := jsonIntField(response, `"baseOffset":`), jsonIntField(response, `"lastOffset":`), jsonIntField(response, `"nextSeq":`)
	duplicate := bytes.Contains(response, []byte(`"duplicate":true`))
	if c.load.Keys {
		next += c.nextSeq + n + 1 // there is none, which is −1
	}
	if base <= c.lastOffset || last != base+n-1 || next != c.nextSeq+n || duplicate && !sentBefore {
		return fmt.Errorf("%w to %d new records from sequence %d, after offset %d: %.500s", errWrongResponse, n, c.nextSeq, c.lastOffset, response)
	}
	c.lastOffset = last
	c.acked.addRange(base, last+1)
	return nil
}

// resendAsDuplicate sends a batch a second time, like a client that has lost the answer. It must get the same
// answer.
func (c *producerConn) resendAsDuplicate(response []byte) error {
	want := bytes.Replace(response, []byte(`"duplicate":false`), []byte(`"duplicate":true`), 1) // a copy
	got, _, err := c.sendWithRetry(time.Now())
	if err == nil && c.checkResponses && !bytes.Equal(got, want) {
		err = fmt.Errorf("%w to a batch that was sent again: %.500s; it should be %.500s", errWrongResponse, got, want)
	}
	return err
}
