package producer

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"iter"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/textfile"
)

// This file keeps programs that were written for the first release working. New programs need none of it.

// Follow yields records starting at r.Offset, and waits for new ones until ctx ends.
//
// Deprecated: Use [Client.Read] with r.Wait.
func (c *Client) Follow(
	ctx context.Context, topic string, partition int, r Read,
) iter.Seq2[openapi.StoredRecord, error] {
	r.Wait = cmp.Or(r.Wait, 25*time.Second)
	return func(yield func(openapi.StoredRecord, error) bool) {
		for record, err := range c.Read(ctx, topic, partition, r) {
			if err != nil {
				yield(openapi.StoredRecord{}, err)
				return
			}
			if !yield(*record.JSON, nil) {
				return
			}
		}
	}
}

// KeyPartition returns the partition that a record key belongs to.
//
// Deprecated: Use [batch.KeyPartition].
func KeyPartition(key []byte, partitions int) int { return batch.KeyPartition(key, partitions) }

// Stats holds a producer's counters since it was created.
//
// Deprecated: Count the events of [WithHook].
type Stats struct {
	Sent          int64 // records accepted by Send
	Acked         int64 // records acknowledged by the server
	Duplicates    int64 // acknowledged records that an earlier attempt had already stored
	Failed        int64 // accepted records that later failed
	Retries       int64 // append requests other than each batch's first
	BufferedBytes int64 // buffer space used by records that have no outcome yet
}

// Stats returns a snapshot of the producer's counters. They include neither keyed appends nor transactions.
//
// Deprecated: Count the events of [WithHook].
func (p *Producer) Stats() Stats {
	// Read the outcome counters before the number of accepted records, so that Acked plus Failed never exceeds
	// Sent.
	c := &p.stats
	s := Stats{
		Duplicates:    c.duplicates.Load(),
		Acked:         c.acked.Load(),
		Failed:        c.failed.Load(),
		Retries:       c.retries.Load(),
		BufferedBytes: -c.released.Load(),
	}

	for _, sender := range p.allSenders() {
		sender.mu.Lock()
		s.Sent += sender.acceptedRecords
		s.BufferedBytes += sender.acceptedBytes
		sender.mu.Unlock()
	}
	return s
}

// statsCounters holds the counters from which [Producer.Stats] is computed.
type statsCounters struct {
	acked, duplicates, failed, retries atomic.Int64
	released                           atomic.Int64 // total bytes of buffer space that completed batches have released
}

func (c *statsCounters) countIfRetry(attempt int) {
	if attempt > 1 {
		c.retries.Add(1)
	}
}

// countSkippedRecord counts a record that [WithResume] has acknowledged without sending it.
func (c *statsCounters) countSkippedRecord() {
	c.acked.Add(1)
	c.duplicates.Add(1)
}

func (c *statsCounters) countOutcome(b *pendingBatch, r batchResult) {
	if b.compareOnly {
		return // its records were counted when they were skipped
	}

	c.released.Add(bufferBytesFor(int(b.Count), b.PayloadBytes))
	if r.err != nil {
		c.failed.Add(int64(b.Count))
		return
	}

	c.acked.Add(int64(b.Count))
	if r.Duplicate {
		c.duplicates.Add(int64(b.Count))
	}
}

// Hook has a method for each event of a [Producer].
//
// Deprecated: [WithHook] takes a function. [HookFunc] converts a Hook to such a function.
type Hook interface {
	OnAttempt(a Attempt)
	OnBatch(b BatchOutcome)
	OnReset(r Reset)
}

// NoHook is a [Hook] that does nothing. Embed it to implement only some methods.
//
// Deprecated: [WithHook] takes a function.
type NoHook struct{}

// OnAttempt does nothing.
func (NoHook) OnAttempt(Attempt) {}

// OnBatch does nothing.
func (NoHook) OnBatch(BatchOutcome) {}

// OnReset does nothing.
func (NoHook) OnReset(Reset) {}

// HookFunc returns a function for [WithHook] that passes each event to the matching method of h.
func HookFunc(h Hook) func(event any) {
	return func(event any) {
		switch e := event.(type) {
		case Attempt:
			h.OnAttempt(e)
		case BatchOutcome:
			h.OnBatch(e)
		case Reset:
			h.OnReset(e)
		}
	}
}

// Encoding is the Content-Encoding of a request's body.
//
// Deprecated: [WithCompression] takes no argument, and always uses Zstandard.
type Encoding string

// These are the content encodings that the server accepts.
//
// Deprecated: [WithCompression] takes no argument, and always uses Zstandard.
const (
	Identity Encoding = ""
	Gzip     Encoding = "gzip"
	Zstd     Encoding = "zstd"
)

// Protocol says which versions of HTTP a client speaks.
//
// Deprecated: Set Protocols in the transport of [WithTransport].
type Protocol int

// These are the choices of HTTP version for [WithProtocol].
//
// Deprecated: Set Protocols in the transport of [WithTransport].
const (
	ProtocolAuto  Protocol = iota // HTTP/2 over TLS where the server offers it, otherwise HTTP/1.1
	ProtocolHTTP1                 // only HTTP/1.1
	ProtocolHTTP2                 // only HTTP/2, also without TLS; the server needs --http2
)

// WithProtocol chooses the versions of HTTP. Default: ProtocolAuto.
//
// Deprecated: Set Protocols in the transport of [WithTransport].
func WithProtocol(p Protocol) ClientOption {
	return func(c *Client) {
		c.protocols = nil
		if p == ProtocolHTTP1 || p == ProtocolHTTP2 {
			c.protocols = new(http.Protocols)
			c.protocols.SetHTTP1(p == ProtocolHTTP1)
			c.protocols.SetHTTP2(p == ProtocolHTTP2)
			c.protocols.SetUnencryptedHTTP2(p == ProtocolHTTP2)
		}
	}
}

// WithCAFile trusts only the certificate authorities in a PEM file.
//
// Deprecated: Set RootCAs in [WithTLSConfig].
func WithCAFile(path string) ClientOption { return func(c *Client) { c.caFile = path } }

// trustCAFile loads the root CAs from the file given to [WithCAFile] into a copy of the client's TLS
// configuration.
func (c *Client) trustCAFile() error {
	if c.caFile == "" {
		return nil
	}

	pem, err := textfile.Read(c.caFile)
	if err != nil {
		return fmt.Errorf("producer: WithCAFile: %w", err)
	}

	c.tls = cmp.Or(c.tls.Clone(), &tls.Config{MinVersion: tls.VersionTLS12})
	c.tls.RootCAs = x509.NewCertPool()
	if !c.tls.RootCAs.AppendCertsFromPEM(pem) {
		return fmt.Errorf("producer: WithCAFile: %s has no certificate in PEM format", c.caFile)
	}
	return nil
}

// WithMaxRequests limits the number of concurrent requests across all partitions. The default is 128.
//
// Deprecated: Use [WithMaxInFlight], or limit the connections in the transport of [WithTransport].
func WithMaxRequests(n int) Option { return optionFunc(func(c *config) { c.maxRequests = n }) }

// WithMetadataAge sets how long a topic's partition count is cached. The default is 5 minutes.
//
// Deprecated: The default is safe, because the producer also fetches the count again if a partition is missing.
func WithMetadataAge(d time.Duration) Option {
	return optionFunc(func(c *config) { c.metadataMaxAge = d })
}
