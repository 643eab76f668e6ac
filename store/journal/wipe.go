package journal

import "fmt"

// Old frames stay in the files until they happen to be overwritten, and with them records that were deleted long ago.
// Wiping overwrites them on purpose. It takes three checkpoints, each after a group of its own, to reach all files.

// StartWiping notes that each file has to be wiped once. It may be called while another method runs.
func (j *Journal) StartWiping() {
	for _, f := range j.files {
		f.needsWipe.Store(true)
	}
}

// Wiping reports whether a file has not been wiped since StartWiping. It may be called while another method runs.
func (j *Journal) Wiping() bool {
	for _, f := range j.files {
		if f.needsWipe.Load() {
			return true
		}
	}
	return false
}

// Wiper returns a function that wipes the files that a checkpoint makes needless. Call Wiper when the checkpoint
// begins, after Turn. Call the function when it is complete, and before the next Turn; groups may be written meanwhile.
// If it fails with ErrNoSpace, a later checkpoint can try again.
func (j *Journal) Wiper() func() error {
	var obsolete []*logFile
	for i, f := range j.files {
		// The newest frame stays even if it is covered. Without it, older frames in the current file would make
		// the journal seem to end before the database does.
		if f.needsWipe.Load() && i != j.activeFile && f.lastGroup <= j.checkpointGroups[0] && f.lastGroup < j.lastGroup {
			obsolete = append(obsolete, f)
		}
	}
	return func() error {
		for _, f := range obsolete {
			if err := f.wipe(); err != nil {
				return err
			}
		}
		return nil
	}
}

// wipe overwrites all but the first page with zeros. It syncs often, so that the sync of a group never waits behind
// much of it.
func (f *logFile) wipe() error {
	for off, size := int64(pageSize), f.size.Load(); off < size; off += growthStep {
		_, err := f.WriteAt(zeros[:min(growthStep, size-off)], off)
		if IsFull(err) {
			return fmt.Errorf("%w: %w", ErrNoSpace, err)
		}
		if err == nil {
			err = f.sync()
		}
		if err != nil {
			return err
		}
	}
	f.needsWipe.Store(false)
	return nil
}
