package producer

import (
	"fmt"
	"log/slog"
	"slices"
)

// This file decides whether the input of a producer with WithResume was complete.

// checkInputStored returns an error unless a producer with [WithResume] has stored its whole input. Close calls it
// after flushing. It repeats the error of a failed record, so that a second call of Close does not report a success.
func (p *Producer) checkInputStored() error {
	if !p.cfg.resume {
		return nil
	}

	for _, noted := range p.firstErrors.Range {
		if failure, ok := noted.(*Error); ok {
			return failure
		}
	}
	return p.checkInputComplete("")
}

// checkInputComplete returns an error if the input of a producer with [WithResume] has ended too early. It checks one
// topic, or all if topic is "". The input has ended too early if:
//
//   - it stopped within a partition's stored records, which were therefore skipped without a comparison;
//   - it was empty; or
//   - it had nothing new, and only a part of what one earlier run has stored.
//
// Any other partition that the input has not reached is no error. Its records may come from one mistaken run under
// the same name, which must not make the import fail forever.
func (p *Producer) checkInputComplete(topic string) error {
	progress := slices.DeleteFunc(p.ResumeProgress(), func(at ResumeProgress) bool {
		return topic != "" && at.Topic != topic
	})
	input := p.summarizeInput(topic)

	for _, at := range progress {
		isPartlySkipped := 0 < at.Skipped && at.Skipped < at.Stored
		isLeftOut := at.Skipped == 0 && (input.isEmpty || input.isPartOfRunThatWrote(at))
		if !isPartlySkipped && !isLeftOut {
			continue
		}

		return &Error{Code: CodeSequenceOverlap, Detail: fmt.Sprintf(
			"the input ended too early: it had %d of the %d records that the producer %q has stored "+
				"in partition %d of topic %q; send the whole input; a new producer name stores every record again, "+
				"so use one only for a different input",
			at.Skipped, at.Stored, p.cfg.name, at.Partition, at.Topic)}
	}
	return nil
}

// An inputSummary relates the records that this run was given to those of earlier runs.
type inputSummary struct {
	isEmpty       bool
	hasNewRecords bool
	lastEpochs    map[topicPartition]int64 // each partition's last run, identified by its epoch
	reachedEpochs map[int64]bool           // the last runs of the partitions that the input has reached
}

// summarizeInput covers one topic, or all if topic is "".
func (p *Producer) summarizeInput(topic string) inputSummary {
	p.mu.Lock()
	defer p.mu.Unlock()

	// Closing a topic discards its senders, so the records for it can no longer be counted.
	hadClosedInput := topic == "" && p.hasClosedTopic
	input := inputSummary{
		isEmpty:       !hadClosedInput,
		lastEpochs:    map[topicPartition]int64{},
		reachedEpochs: map[int64]bool{},
	}
	for at, resume := range p.resumePoints {
		input.lastEpochs[at] = resume.lastEpoch
	}

	for at := range p.senders {
		accepted := p.acceptedRecords(at)
		if accepted == 0 || topic != "" && at.topic != topic {
			continue
		}

		resume, hasStoredRecords := p.resumePoints[at]
		input.isEmpty = false
		input.hasNewRecords = input.hasNewRecords || accepted > resume.serverNextSeq
		if hasStoredRecords {
			input.reachedEpochs[resume.lastEpoch] = true
		}
	}
	return input
}

// isPartOfRunThatWrote reports whether the input only repeats records of the run that last wrote to a partition.
func (s inputSummary) isPartOfRunThatWrote(at ResumeProgress) bool {
	return !s.hasNewRecords && s.reachedEpochs[s.lastEpochs[topicPartition{at.Topic, at.Partition}]]
}

// logResumeResult logs the error that Close returns, because a program that defers Close never sees it. After a
// success, it warns of stored records that were not in the input.
func (p *Producer) logResumeResult(err error) {
	log := p.client.warningLog()
	if err != nil {
		log.Error("oncelog: the import is incomplete", slog.String("name", p.cfg.name), slog.Any("error", err))
		return
	}

	unreached := slices.DeleteFunc(p.ResumeProgress(), func(at ResumeProgress) bool { return at.Skipped > 0 })
	if len(unreached) == 0 {
		return
	}
	first := unreached[0]
	log.Warn("oncelog: the whole input is stored, but its name also has records in partitions that it has not "+
		"reached; another input may have used the same name",
		slog.String("name", p.cfg.name), slog.Int("partitions", len(unreached)),
		slog.String("topic", first.Topic), slog.Int("partition", first.Partition), slog.Int64("records", first.Stored))
}
