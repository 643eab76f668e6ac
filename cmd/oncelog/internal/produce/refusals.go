package produce

import (
	"fmt"
	"io"
	"path"
	"strconv"
	"sync"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// This file reports the lines that the server refuses in an import with idempotency keys. The server knows only a
// record's index in its request, but the user needs the line's number in the input.

// maxNamedRefusals is how many refused lines get a message each. After that, a batch gets one for all of its own.
const maxNamedRefusals = 100

// refusedLines reports the lines whose idempotency keys belong to different records. It does so at once, because the
// input may never end. It is safe for concurrent use.
type refusedLines struct {
	out io.Writer

	mu            sync.Mutex
	count, named  int64
	hasRowNumbers bool // the lines are rows of CSV with the field _row
}

// add reports the refused lines of a batch, given an error that has [producer.Error.Refused].
func (r *refusedLines) add(lines []input.Record, refusal *producer.Error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.count += refusal.Refused.Count
	r.hasRowNumbers = r.hasRowNumbers || input.HasRowNumber(lines[0].Value)

	unnamed, firstUnnamed := refusal.Refused.Count, lines[0].At
	for _, fault := range refusal.Problem.Errors {
		at, ok := positionOf(fault, lines)
		if !ok {
			continue
		}

		firstUnnamed = at
		if r.named == maxNamedRefusals {
			break
		}
		fmt.Fprintln(r.out, "oncelog:", at, fault.Detail)
		r.named++
		unnamed--
	}

	if unnamed > 0 {
		fmt.Fprintf(r.out, "oncelog: %s refused for the same reason, in lines %d to %d\n",
			cli.Pluralize(unnamed, "more is", "more are"), firstUnnamed.Line, lines[len(lines)-1].At.Line)
	}
}

// err returns the error of an import that has reached the end of its input, or nil if no line was refused.
func (r *refusedLines) err() error {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.count == 0 {
		return nil
	}

	cause := ""
	if r.hasRowNumbers {
		cause = "a likely cause is the field _row, because pandas and R number the rows anew in each export; "
	}
	return fmt.Errorf("%s: %s not stored, but all others are; %sgive a new or corrected record a new id, "+
		"or add --unchecked to keep the stored version without an error",
		string(producer.CodeKeyReused), cli.Pluralize(r.count, "line is", "lines are"), cause)
}

// withInputLineNumber rewrites the server's rejection of a whole batch so that it names the line at fault.
func withInputLineNumber(rejection *producer.Error, lines []input.Record) error {
	if rejection.Problem == nil || len(rejection.Problem.Errors) == 0 {
		return rejection
	}

	fault := rejection.Problem.Errors[0]
	if fault.Reason == openapi.ReasonNoIdempotencyKey {
		fault.Detail += missingKeyHint
	}
	if at, ok := positionOf(fault, lines); ok {
		return fmt.Errorf("%v %s", at, fault.Detail)
	}
	return rejection
}

// positionOf returns where in the input the line is that a fault of its batch points to.
func positionOf(fault openapi.MemberError, lines []input.Record) (input.Position, bool) {
	i, err := strconv.Atoi(path.Base(fault.Pointer))
	if err != nil || i < 0 || i >= len(lines) {
		return input.Position{}, false
	}
	return lines[i].At, true
}
