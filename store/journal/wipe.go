package journal

import "fmt"

// Old frames stay in the write-ahead log's files until a new write happens to overwrite them, so deleted
// records can linger on disk. Wiping removes them by overwriting obsolete files with zeros. Wiping all three
// files takes three checkpoints, each preceded by at least one write.

// StartWiping marks every log file to be overwritten with zeros once recovery no longer needs it, which removes
// old copies of deleted records. [Journal.Wiper] does the work. StartWiping may be called concurrently with
// other methods.
func (j *Journal) StartWiping() {
	for _, f := range j.files {
		f.needsWipe.Store(true)
	}
}

// Wiping reports whether any file marked by StartWiping has yet to be overwritten with zeros. It may be called
// concurrently with other methods.
func (j *Journal) Wiping() bool {
	for _, f := range j.files {
		if f.needsWipe.Load() {
			return true
		}
	}
	return false
}

// Wiper returns a function that zeroes obsolete write-ahead log files, so that deleted records do not linger in
// them. It covers the files that [Journal.StartWiping] has marked and that recovery will not need after the
// current checkpoint.
//
// Call Wiper at the start of a checkpoint, after [Journal.Turn] has rotated the log. Call the returned function
// after the checkpoint has completed and before the next Turn. It may run concurrently with Write. If it
// returns [ErrNoSpace], a later checkpoint can try again.
func (j *Journal) Wiper() func() error {
	var obsolete []*logFile
	for i, f := range j.files {
		// Never zero the file with the newest log entry, even if that entry is checkpointed. Recovery would
		// find only older entries, and would reject the write-ahead log as older than the database.
		isObsolete := i != j.activeFile && f.lastGroup <= j.checkpointGroups[0] && f.lastGroup < j.lastGroup
		if f.needsWipe.Load() && isObsolete {
			obsolete = append(obsolete, f)
		}
	}

	return func() error {
		for _, f := range obsolete {
			if err := f.overwriteWithZeros(); err != nil {
				return err
			}
		}
		return nil
	}
}

// overwriteWithZeros overwrites the file with zeros, except for the first page with the store ID. It syncs after
// each MiB, so that a concurrent commit's sync never waits behind a large amount of dirty data.
func (f *logFile) overwriteWithZeros() error {
	for off, size := int64(pageSize), f.size.Load(); off < size; off += growthStep {
		err := f.writeZeros(off, min(off+growthStep, size))
		if IsFull(err) {
			return fmt.Errorf("%w: %w", ErrNoSpace, err)
		}
		if err != nil {
			return err
		}
		if err := f.sync(); err != nil {
			return err
		}
	}

	f.needsWipe.Store(false)
	return nil
}
