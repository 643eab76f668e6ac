package produce

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
	"github.com/oncelog/oncelog/producer"
)

// This file protects an import that has neither a name nor idempotency keys. If it stops at a line, the user corrects
// that line and runs it again, which stores all earlier lines a second time.

// checkRegularFile reads the rest of std.In without sending anything, if that is a regular file. It leaves the file's
// offset where it is. It prints the reader's warnings, and changes options so that the import does not repeat them.
func (c *Cmd) checkRegularFile(ctx context.Context, std *cli.Stdio, options *input.Options) error {
	size := inputSize(std.In)
	file, isFile := std.In.(*os.File)
	if !isFile || size == 0 {
		return nil
	}

	offset, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		options.Warn("the file cannot be checked before it is sent: " + err.Error())
		return nil
	}

	// Both passes give the same warnings in the same order, so the import skips as many as the check has
	// printed. Any further ones are about lines that were appended since.
	warn, printed := options.Warn, 0
	checking := *options
	checking.Warn = func(text string) {
		printed++
		warn(text)
	}
	options.Warn = func(text string) {
		if printed--; printed < 0 {
			warn(text)
		}
	}

	f := &feed{
		in:          io.NewSectionReader(file, offset, math.MaxInt64),
		interrupted: ctx.Done(),
		to:          recordSink{onRecord: c.checkRecord},
		bar:         cli.NewByteProgressBar(std, "checking", size-offset),
		total:       size - offset,
	}
	defer f.bar.Finish()
	return f.run(checking)
}

// checkRecord fails if the producer would refuse a record that the reader accepts. Only a whole record has fields that the
// reader does not check, such as headers.
func (c *Cmd) checkRecord(r *input.Record) error {
	if input.Format(c.Input) != input.WholeRecords {
		return nil
	}

	r.Topic = c.Topic
	if err := r.Validate(); err != nil {
		return fmt.Errorf("%v is refused: %w", r.At, err)
	}
	return nil
}

// warnOfSecondRun tells what an import that has failed with err has left in the topic, if anything.
func (s *recordSender) warnOfSecondRun(w io.Writer, err error) {
	stored, unknown := s.stored.Load(), s.unknown.Load()
	if isTopicDeleted := errors.Is(err, producer.CodeUnknownTopic); stored+unknown == 0 || isTopicDeleted {
		return
	}

	count, pronoun := cli.Pluralize(stored+unknown, "record is", "records are"), "them"
	if stored+unknown == 1 {
		pronoun = "it"
	}
	mayBeLost := errors.Is(err, errRecordsLost) || errors.Is(err, producer.CodeUnknownPartition)
	if unknown > 0 || mayBeLost {
		count = "up to " + count
	}

	fmt.Fprintf(w, "oncelog: warning: %s stored, and the same input would store %s again, even if you add --name now; "+
		"for future imports of files that stay unchanged or only grow, --name makes a second run safe\n", count, pronoun)
}
