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

// This file keeps programs working that were written for the first release. New programs need none of it.

// Follow yields records from r.Offset on, and waits for new ones until ctx ends.
//
// Deprecated: Use [Client.Read] with r.Wait.
func (c *Client) Follow(ctx context.Context, topic string, partition int, r Read) iter.Seq2[openapi.StoredRecord, error] {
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

// Stats are a producer's counts since it was made.
//
// Deprecated: Count the events of [WithHook].
type Stats struct {
	Sent          int64 // records taken by Send
	Acked         int64 // records stored
	Duplicates    int64 // stored records whose acknowledged request was a repeat
	Failed        int64 // records that failed
	Retries       int64 // requests after the first of each batch
	BufferedBytes int64 // held by records without an outcome
}

// Stats returns the producer's counts.
//
// Deprecated: Count the events of [WithHook].
func (p *Producer) Stats() Stats {
	// Outcomes are read first, so that none is counted without its record.
	c := &p.stats
	s := Stats{
		Duplicates: c.duplicates.Load(), Acked: c.acked.Load(), Failed: c.failed.Load(),
		Retries: c.retries.Load(), BufferedBytes: -c.released.Load(),
	}
	for _, sender := range p.allSenders() {
		sender.mu.Lock()
		s.Sent += sender.acceptedRecords
		s.BufferedBytes += sender.acceptedBytes
		sender.mu.Unlock()
	}
	return s
}

// statsCounters are the outcomes behind [Stats].
type statsCounters struct {
	acked, duplicates, failed, retries atomic.Int64
	released                           atomic.Int64 // bytes of the buffer
}

func (c *statsCounters) countAttempt(number int) {
	if number > 1 {
		c.retries.Add(1)
	}
}

func (c *statsCounters) countOutcome(b *pendingBatch, r batchResult) {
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
// Deprecated: [WithHook] takes a function. [HookFunc] makes one of a Hook.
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

// HookFunc returns a function for [WithHook] that passes each event to its method of h.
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

// Encoding is a content coding of a request's body.
//
// Deprecated: [WithCompression] takes no argument, and always uses Zstandard.
type Encoding string

// The codings that a server takes.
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

// The protocols.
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

// trustCAFile puts the authorities of [WithCAFile] into a copy of the client's TLS configuration.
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

// WithMaxRequests limits the requests at a time over all partitions. Default: 128.
//
// Deprecated: Use [WithMaxInFlight], or limit the connections in the transport of [WithTransport].
func WithMaxRequests(n int) Option { return optionFunc(func(c *config) { c.maxRequests = n }) }

// WithMetadataAge sets how often a topic's number of partitions is asked for again. Default: 5 min.
//
// Deprecated: The default suits, because partitions are only ever added.
func WithMetadataAge(d time.Duration) Option {
	return optionFunc(func(c *config) { c.metadataMaxAge = d })
}
