package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/textfile"
)

type produceCmd struct {
	Topic              string        `arg:"" help:"The topic."`
	Input              string        `short:"i" default:"lines" enum:"lines,json" placeholder:"FORMAT" help:"lines: each line is a value; JSON stays JSON. json: each line is a whole record, as printed by consume --output json. Default ${default}."`
	KeySeparator       string        `short:"k" placeholder:"S" help:"Each line is a record key, S, and a value. It is cut at the first S; quotes have no meaning."`
	Raw                bool          `help:"Keep the bytes of each line as they are. Default: read the input as text, which unpacks gzip, decodes UTF-16, and drops byte order marks and the CR of CRLF."`
	Partition          *int          `placeholder:"P" help:"The partition. Default: chosen by the key. Lines without a key go to any partition, so their order may change. With --name: 0."`
	Name               string        `placeholder:"NAME" help:"Continue where the last run with this name stopped, so that no line is stored twice. The input must be the same, except that it may have grown. A last line without a line feed is not stored yet. All lines go to one partition."`
	IdempotencyKeyFrom string        `placeholder:"PLACE" help:"Give each line an idempotency key, and leave out those that the topic knows: each:/id for a JSON pointer into the line, or each:digest for its bytes. The lines must be JSON. The next run may have lines added, removed or in another order."`
	BatchBytes         byteSize      `default:"256KiB" placeholder:"BYTES" help:"Largest batch to send. Default ${default}."`
	GiveUpAfter        time.Duration `default:"2m" placeholder:"TIME" help:"How long to retry if the server does not answer. Default ${default}."`
	remote
	oldProduceFlags
}

func (produceCmd) Help() string {
	return `An empty line of plain text is a record. Blank lines are skipped with --input json, with --key-separator, and in JSON Lines, where all other lines are objects or arrays.`
}

// largestBatch is the most that the Go client collects in one batch. A larger record travels alone.
const largestBatch = 8 << 20

func (c *produceCmd) Validate() error {
	switch {
	case c.BatchBytes < 1 || c.BatchBytes > largestBatch:
		return fmt.Errorf("--batch-bytes must be from 1 to %v", byteSize(largestBatch))
	case c.GiveUpAfter <= 0:
		return errors.New("--give-up-after must be above 0s")
	case c.Input == outputJSON && c.KeySeparator != "":
		return errors.New("--key-separator does not go with --input json: those records have keys already")
	case c.Input == outputJSON && c.Raw:
		return errors.New("--raw does not go with --input json, which keeps the bytes of values anyway")
	case c.Name != "" && c.Partition == nil && (c.KeySeparator != "" || c.Input == outputJSON):
		return errors.New("--name with keys needs --partition: otherwise keys could move to another partition between runs")
	}
	return c.validateEach()
}

// Run reads lines until the input ends, and returns when each has an outcome. When ctx ends, it
// stops reading and delivers what it has read.
func (c *produceCmd) Run(ctx context.Context, std *stdio, client *producer.Client) error {
	topic, err := c.describe(ctx, std, client)
	client.CloseIdleConnections()
	if err != nil {
		return err
	}
	if c.Partition == nil && (c.Name != "" || topic.Partitions == 1) {
		c.Partition = new(int) // also saves the producer a look at the topic for each line
	}
	in := &countingReader{in: std.in}
	text := io.Reader(in)
	if !c.Raw {
		text = textfile.NewReader(in)
	}
	lines := &lineReader{
		in: bufio.NewReaderSize(text, 256<<10), records: c.Input == outputJSON, separator: c.KeySeparator,
		raw: c.Raw, asText: c.AsText, most: int(topic.MaxBatchBytes), grows: c.Name != "",
	}
	if c.IdempotencyKeyFrom != "" {
		lines.kind = plainText // it skips blank lines itself
		return c.importKeyed(ctx, std, client, lines, &in.bytes)
	}
	d, err := c.newDelivery() //nolint:contextcheck // it bounds itself
	if err != nil {
		return err
	}
	start := time.Now()
	if c.Name != "" {
		lines.skip = d.producer.Next(c.Topic, *c.Partition)
	}
	skip := lines.skip
	err = feed(ctx, std, lines, &in.bytes, sink{failed: d.ctx.Done(), take: func(l line) error {
		l.Topic, l.Partition = c.Topic, c.Partition
		d.send(l.Record)
		return nil
	}})
	if ended := d.finish(); ended != nil {
		err = ended // rather than that reading has ended early
	}
	other := errors.Is(err, producer.CodeSequenceReused) || errors.Is(err, producer.CodeSequenceOverlap)
	if c.Name != "" && ctx.Err() == nil && (other || err == nil && skip > 0 && d.read == 0) {
		return fmt.Errorf("nothing was stored: topic %[2]s already has other lines, or more, under the name %[1]q; a different input needs a different --name, and lines that were stored with their CR need --raw", c.Name, c.Topic)
	}
	if skip > 0 {
		fmt.Fprintln(std.err, counted(skip, "line", "lines"), "skipped: stored by an earlier run")
	}
	if n := lines.notUTF8.Load(); n > 0 {
		fmt.Fprintf(std.err, "line %d is not UTF-8; such lines are stored as bytes. To store them as text, convert the input first, for example with iconv -f WINDOWS-1252 -t UTF-8\n", n)
	}
	d.summarize(std.err, time.Since(start))
	if err != nil {
		return fmt.Errorf("not all lines are stored: %w", err)
	}
	return nil
}

// describe looks the topic up, or tells what the first append will create. It retries, because the server may
// just be starting.
func (c *produceCmd) describe(ctx context.Context, std *stdio, client *producer.Client) (topic openapi.Topic, err error) {
	r := retrying{c.GiveUpAfter, &outage{out: std.err}}
	err = r.retry(ctx, func() (err error) {
		if topic, err = client.Topic(ctx, c.Topic); err == nil && c.Partition != nil {
			_, err = client.Partition(ctx, c.Topic, *c.Partition)
		}
		if !errors.Is(err, producer.CodeUnknownTopic) {
			return err
		}
		limits, errLimits := client.Limits(ctx)
		if slices.ContainsFunc(limits.StreamPrefixes, func(s openapi.StreamPrefix) bool { return strings.HasPrefix(c.Topic, s.Prefix) }) {
			limits.AutoCreateTopics = 1
		}
		if errLimits != nil || limits.AutoCreateTopics <= 0 {
			return cmp.Or(errLimits, err)
		}
		topic.Partitions, topic.MaxBatchBytes = int(limits.AutoCreateTopics), store.DefaultConfig().MaxBatchBytes
		return nil
	})
	return topic, err
}

// sink takes the lines of the input.
type sink struct {
	take func(l line) error
	// idle is called when a line has waited for linger and no other is ready. It may be nil.
	idle func() error
	// failed is closed when a line that was taken earlier has failed. It may be nil.
	failed <-chan struct{}
}

// linger is how long a line waits for others to share its batch.
const linger = 20 * time.Millisecond

// feed hands the lines of the input to a sink. consumed is how many of its bytes have been read.
func feed(ctx context.Context, std *stdio, in *lineReader, consumed *atomic.Int64, to sink) error {
	lines, taken, done := make(chan line, 1024), make(chan struct{}), make(chan struct{})
	defer close(done)
	go in.pump(lines, taken, done)
	total := inputSize(std.in)
	var bar *progress
	if isTerminal(std.in) {
		fmt.Fprintln(std.err, "Each line that you type is stored. Ctrl-D ends.")
	} else {
		bar = newProgress(std, "reading", total)
	}
	defer bar.end()
	var lingered <-chan time.Time
	for count := 1; ; count++ {
		select {
		case l := <-lines:
			if errors.Is(l.err, io.EOF) {
				return nil
			}
			if l.err != nil {
				return l.err
			}
			if l.large() {
				taken <- struct{}{}
			}
			if err := to.take(l); err != nil {
				return err
			}
			if count%1000 == 0 || len(lines) == 0 {
				bar.set(consumed.Load(), total)
			}
			if lingered == nil && to.idle != nil && len(lines) == 0 {
				lingered = time.After(linger)
			}
		case <-lingered:
			if lingered = nil; len(lines) > 0 {
				continue
			}
			if err := to.idle(); err != nil {
				return err
			}
		case <-to.failed:
			return nil // the sink says why
		case <-ctx.Done():
			return errors.New("interrupted before the end of the input")
		}
	}
}

// countingReader counts the bytes of the input before it is unpacked and decoded.
type countingReader struct {
	in    io.Reader
	bytes atomic.Int64
}

func (r *countingReader) Read(p []byte) (int, error) {
	n, err := r.in.Read(p)
	r.bytes.Add(int64(n))
	return n, err
}

// inputSize is the size of the input if it is a file, or else 0.
func inputSize(in io.Reader) int64 {
	if f, ok := in.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			return info.Size()
		}
	}
	return 0
}

// delivery sends records and counts the outcomes. It stops at the first record that fails:
// otherwise the topic would have a gap where the input has none.
type delivery struct {
	producer *producer.Producer
	ctx      context.Context //nolint:containedctx // ends when a record has failed; its cause is the error
	fail     context.CancelCauseFunc

	read    int64        // number of records sent
	stored  atomic.Int64 // of them
	again   atomic.Int64 // stored records that were duplicates when they were retried
	unknown atomic.Int64 // they may be stored
	bytes   atomic.Int64 // of stored records
	batches atomic.Int64
}

func (c *produceCmd) newDelivery() (*delivery, error) {
	const most = 30 * time.Second
	d := &delivery{}
	d.ctx, d.fail = context.WithCancelCause(context.Background())
	options := []producer.Option{
		producer.WithBatchBytes(int(c.BatchBytes)),
		producer.WithLinger(min(linger, c.GiveUpAfter/4)),
		producer.WithRequestTimeout(min(most, c.GiveUpAfter*3/4)),
		producer.WithDeliveryTimeout(c.GiveUpAfter),
		// What fills the buffer leaves it within the delivery timeout.
		producer.WithMaxBlock(c.GiveUpAfter + most),
		producer.WithHook(d.watch),
		producer.WithName(c.Name),
	}
	credentials, err := c.options()
	for _, o := range credentials {
		options = append(options, o)
	}
	if err == nil {
		d.producer, err = producer.New(c.URL, options...)
	}
	return d, err
}

// send sends a record, unless one has failed. It blocks while the producer's buffer is full.
func (d *delivery) send(r producer.Record) {
	if d.ctx.Err() != nil {
		return
	}
	d.read++
	size := int64(len(r.Key) + len(r.Value))
	d.producer.SendFunc(d.ctx, r, func(ack producer.Ack, err error) {
		if err != nil {
			if producer.OutcomeOf(err) != openapi.NotApplied {
				d.unknown.Add(1)
			}
			d.fail(err)
			return
		}
		d.stored.Add(1)
		d.bytes.Add(size)
		if ack.Duplicate {
			d.again.Add(1)
		}
	})
}

// watch counts the batches that are stored. It stops the delivery if the server has lost records
// that it had confirmed: the producer could continue, but the topic would have a gap.
func (d *delivery) watch(event any) {
	switch e := event.(type) {
	case producer.BatchOutcome:
		if e.Err == nil {
			d.batches.Add(1)
		}
	case producer.Reset:
		if e.Reason == producer.ResetGap || e.Reason == producer.ResetUnknownID && d.batches.Load() > 0 {
			d.fail(fmt.Errorf("partition %d: the server has lost records that it had confirmed, or the topic was deleted and created again", e.Partition))
		}
	}
}

// finish waits until all records have an outcome. After a failure it does not send the rest.
func (d *delivery) finish() error {
	defer d.fail(nil)
	err := d.producer.Close(d.ctx)
	return cmp.Or(context.Cause(d.ctx), err)
}

// summarize prints the outcomes.
func (d *delivery) summarize(w io.Writer, took time.Duration) {
	stored, unknown, again := d.stored.Load(), d.unknown.Load(), ""
	if n := d.again.Load(); n > 0 {
		again = fmt.Sprintf(", %d of them had been stored before", n)
	}
	fmt.Fprintf(w, "%s stored in %s%s; %s at %s/s\n", counted(stored, "record", "records"), counted(d.batches.Load(), "batch", "batches"),
		again, took.Round(time.Millisecond), byteSize(float64(d.bytes.Load())/max(took.Seconds(), 0.001)))
	if unknown > 0 {
		fmt.Fprintf(w, "%s may or may not be stored\n", counted(unknown, "record", "records"))
	}
	if rest := d.read - stored - unknown; rest > 0 {
		fmt.Fprintln(w, counted(rest, "record was read but not stored", "records were read but not stored"))
	}
}
