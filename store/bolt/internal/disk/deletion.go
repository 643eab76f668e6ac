package disk

import (
	"log/slog"

	"github.com/oncelog/oncelog/store"
)

// A Deletion says which files of a running store have been deleted or replaced. The kernel lets writes to such a file
// succeed, and discards them when the process ends.
//
// A deletion stops appends. It is not a fatal error, because saving the records takes another checkpoint.
type Deletion int32

// The kinds of deletion, in the order of their severity.
const (
	NothingDeleted Deletion = iota
	JournalDeleted
	DatabaseDeleted
)

// Explain says what has happened, and what saves the records.
func (d Deletion) Explain() (sentence, advice string) {
	if d == JournalDeleted {
		return "A file of the journal was deleted or replaced, so appends are refused.",
			"Restart the server cleanly, with SIGTERM or Ctrl-C, which saves all records. Do not use SIGKILL."
	}
	return "The file " + FileName + " was deleted or replaced, so appends are refused.",
		"Run oncelog backup before any restart, because the running server has the last copy of the records. " +
			"Then stop the server, and restore that backup, as docs/recovery.md shows."
}

// A deletionError is the cause of a refusal. The server makes a finding from its method Explain.
type deletionError struct{ Deletion }

func (deletionError) Error() string { return "an open file has no links left" }

// Deletion returns the most severe deletion that has been noticed.
func (h *Health) Deletion() Deletion { return Deletion(h.deletion.Load()) }

// CheckNotDeleted returns an error if a deletion has been noticed. It does no I/O.
func (h *Health) CheckNotDeleted() error {
	d := h.Deletion()
	if d == NothingDeleted {
		return nil
	}

	sentence, advice := d.Explain()
	return &store.Error{Code: store.CodeStorageFailed, Detail: sentence + " " + advice, Err: deletionError{d}}
}

// noteDeletion records and logs a deletion, unless an equally severe one is known. Calls must not overlap.
func (h *Health) noteDeletion(d Deletion, path string) {
	if d <= h.Deletion() {
		return
	}

	h.deletion.Store(int32(d))
	_, advice := d.Explain()
	h.log.Error("a file of the store was deleted or replaced; appends are refused",
		slog.String("path", path), slog.String("advice", advice))
}
