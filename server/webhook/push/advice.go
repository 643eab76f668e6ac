package push

import (
	"fmt"

	"github.com/oncelog/oncelog/server/internal/status"
)

// Advice returns a message for operators that says which records the failure blocks, and how to fix it. It
// suggests a dead-letter topic only if that would help. A 503, for example, is retried forever and never
// dead-lettered (see [Attempt.Counts]).
func (f *Failure) Advice() string { return f.describeImpact() + " " + f.describeRemedy() }

func (f *Failure) describeImpact() string {
	const breakerAdvice = " Ten records in a row have failed, so it sends only one a second until one succeeds."
	var text string
	switch {
	case !f.context.concurrent:
		return "The push keeps trying, and the later records of the partition wait."
	case f.context.windowFull:
		text = "The push keeps trying, but its window is full, so all later records of the partition wait."
	default:
		text = "The push keeps trying, and in a failing record's own partition, only later records with the same key wait."
	}
	if f.context.breakerOpen {
		text += breakerAdvice
	}
	return text
}

func (f *Failure) describeRemedy() string {
	const resume = "oncelog push resume then retries at once."
	counts := f.Last.Counts()

	switch {
	case f.LetterRefused():
		return "Check that the dead-letter topic exists and takes records; " + resume + f.describeSkipCommand()
	case f.hasCountingStopped() && f.context.deadLetterAfter > 0:
		return "Closed connections make no more dead letters until the target answers. Get the target working again; " +
			resume + f.describeSkipCommand()
	case counts && f.context.deadLetterAfter > 0:
		return fmt.Sprintf("Fix the target; %s After %d such failures, the record becomes a dead letter.",
			resume, f.context.deadLetterAfter) + f.describeSkipCommand()
	case counts:
		return "Fix the target, or give the push a dead-letter topic, which takes such records." +
			f.describeSkipCommand()
	case f.Last.mayBeCausedByRecord() && f.context.concurrent:
		return "The target has accepted nothing since the record failed, " +
			"and until it does, the push gives nothing up. " +
			"Check the URL and the secrets; " + resume + f.describeSkipCommand()
	case f.Last.isClientErrorStatus():
		return "The push never gives a record up for this status. Check the URL and the secrets; " + resume +
			" If the target refuses only some keys, set the push with --concurrency, so that the others go on." +
			f.describeSkipCommand()
	}
	return "A failure of this kind is not the record's fault, so the push never gives the record up. " +
		"Get the target working again; " + resume
}

// describeSkipCommand returns a sentence with the CLI command that skips the failing record. It returns "" if
// the command would also skip earlier undelivered records.
func (f *Failure) describeSkipCommand() string {
	if f.context.earlierUnfinished {
		return ""
	}
	flags := fmt.Sprintf("--partition %d --to %d", f.Last.Partition, f.Offset+1)
	return fmt.Sprintf(" To skip the record, run %s.",
		status.Command("consumers seek", flags, f.context.name.Topic, f.context.name.Consumer))
}
