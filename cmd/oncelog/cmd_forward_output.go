package main

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/webhook/push"
)

// topicGrace is how long forward waits for a deleted topic to be created again.
const topicGrace = 5 * time.Second

// forwardOutput tells the user what the worker does.
type forwardOutput struct {
	std *stdio

	mu           sync.Mutex
	joined       bool      // the topic has been there
	away         bool      // the user has been told that the server does not answer
	missingSince time.Time // zero: the topic is there
}

func (o *forwardOutput) started(name push.Name, target *push.Target) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.joined = true
	fmt.Fprintf(o.std.err, "oncelog: forwarding %s to %s as consumer %s\n", name.Topic, target.Origin(), name.Consumer)
}

func (o *forwardOutput) attempt(a *push.Attempt) {
	result, then := withAnswer(a.Result(), &a.Answer), ""
	if strings.Contains(a.Error, "unknown authority") {
		result += "; give the authority to trust with --ca-file"
	}
	if a.GivenUp {
		then = "; skipped"
	} else if !a.Delivered() {
		then = "; retry in " + max(0, time.Until(a.RetryAt)).Round(100*time.Millisecond).String()
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintf(o.std.out, "%s  partition %d offset %d  %s  %s (%d ms)%s\n",
		a.At.Format(time.TimeOnly), a.Partition, a.Offset, a.ID, result, a.Duration.Milliseconds(), then)
}

func (o *forwardOutput) trimmed(partition int, records int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintf(o.std.err, "oncelog: partition %d: %s deleted before being sent\n", partition, counted(records, "record was", "records were"))
}

func (o *forwardOutput) fenced(partition int, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	fmt.Fprintf(o.std.err, "oncelog: partition %d: the server has refused a commit because the lease had ended, so the last records may be sent again: %s\n", partition, explain(err))
}

// serverError returns an error if waiting cannot help. Otherwise it reports the beginning and the end of an outage.
func (o *forwardOutput) serverError(err error) (fatal error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	e, _ := errors.AsType[*producer.Error](err)
	switch {
	case err == nil:
		if o.away {
			fmt.Fprintln(o.std.err, "oncelog: the server answers again")
		}
		o.away, o.missingSince = false, time.Time{}
	case e == nil:
		return err
	case e.Code == producer.CodeCanceled:
	case e.Code == producer.CodeRecordsTrimmed, e.Code == producer.CodeOffsetOutOfRange, e.Code == producer.CodeUnknownPartition:
		// The partition has changed under the lease, and the next claim tells how.
	case o.joined && (e.Code == producer.CodeUnknownTopic || e.Code == producer.CodeTopicDeleting):
		if o.missingSince.IsZero() {
			o.missingSince = time.Now()
		}
		if time.Since(o.missingSince) > topicGrace {
			return e
		}
	case !e.Retryable:
		return e
	case !o.away:
		o.away = true
		fmt.Fprintf(o.std.err, "oncelog: %s; waiting for the server\n", explain(e))
	}
	return nil
}
