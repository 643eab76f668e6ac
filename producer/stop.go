package producer

import (
	"context"
	"log/slog"

	"github.com/oncelog/oncelog/openapi"
)

// This file stops a producer permanently after a failure, and reports that to its callers and in the log.

// stop fails all buffered records and all later writes. cause must be an *Error. The caller must hold no lock.
func (p *Producer) stop(cause error) {
	p.cancel(cause)
	p.warnOnceIfStopped()
}

// warnOnceIfStopped logs that a failure has stopped the producer. Otherwise a service that ignores the results of Send
// would run on and store nothing, without a word in its log.
//
// The caller must hold no lock, because the log's handler may send its lines with this producer.
func (p *Producer) warnOnceIfStopped() {
	cause := p.errIfStopped()
	if cause == nil || cause.Code == CodeClosed || p.isStopLogged.Swap(true) {
		return
	}

	cause.Outcome = "" // not-applied is true of later writes, but the failed one may be stored
	log := p.cfg.warningLog()
	if p.cfg.name != "" {
		log = log.With(slog.String("name", p.cfg.name))
	}
	log.Warn("oncelog: the producer has stopped, and all later writes fail; fix the cause, and create a new producer",
		slog.Any("error", cause))
}

// errIfStopped returns the reason why the producer no longer accepts records, or nil if it still does. The error
// also matches [CodeStopped].
func (p *Producer) errIfStopped() *Error {
	cause := p.shutdownErr.Load()
	if p.ctx.Err() != nil {
		cause = asError(context.Cause(p.ctx))
	}
	if cause == nil {
		return nil
	}

	errCopy := *cause
	errCopy.Outcome, errCopy.stopped = openapi.NotApplied, true
	return &errCopy
}

// stopIfRecordCannotBeSkipped stops the producer from accepting records after Send has rejected one, and returns the
// error to report. It does so only with [WithResume], or if [Producer.Next] was called for the topic. Such a
// program uses sequence numbers as positions in its input, so a skipped record would make it resume at the wrong
// position after a restart.
func (p *Producer) stopIfRecordCannotBeSkipped(topic string, err *Error) *Error {
	p.mu.Lock()
	defer p.mu.Unlock()

	if _, pinned := p.pinnedPartitions[topic]; !pinned && !p.cfg.resume {
		return err
	}

	final := *err
	final.Retryable = false
	p.shutdownErr.CompareAndSwap(nil, &final)
	return &final
}
