package bolt

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt/internal/disk"
	"github.com/oncelog/oncelog/store/bolt/internal/repair"
	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/journal"
)

// Repair says what [Restore] could not save of a damaged store.
type Repair struct {
	// Lost lists the records that are missing. Their offsets count as erased, except those at the lost end of the
	// write-ahead log, which new records reuse.
	Lost []LostRecords
	// Warnings describes the other losses, and what they mean for clients.
	Warnings []string
	// RecoveredTopics names the topics that were created for partitions that had lost their own.
	RecoveredTopics []string
	// Failure, if it is not nil, says why the store could not be repaired. It was restored with its damage.
	Failure error
}

// LostRecords are the offsets of a partition from From up to, but not including, To.
type LostRecords struct {
	Partition store.Partition
	From, To  int64
}

// repairedDirName is the directory, within a restore's temporary one, in which the repair builds its file.
const repairedDirName = "repaired"

// repairOrRestore repairs a damaged copy. A copy that is sound, or beyond repair, is restored as it is.
func (c *restoreCopy) repairOrRestore(ctx context.Context) (*Report, error) {
	report, failure := c.repairIfDamaged(ctx)
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(failure, ErrNewer):
		return nil, failure
	case errors.Is(failure, errLoneFile):
		return nil, fmt.Errorf("%w: %w", ErrDamaged, failure)
	case failure == nil && report != nil:
		return report, nil
	}

	report, err := c.restoreAsItIs()
	switch {
	case failure == nil || errors.Is(err, ErrNewer):
		return report, err
	case err != nil && disk.IsFullError(failure):
		return nil, fmt.Errorf("a repair needs free space for two copies of the store: %w", failure)
	case err != nil:
		return nil, fmt.Errorf("the store cannot be repaired (%w), so you need a backup: %w", failure, err)
	}
	report.Repair = &Repair{Failure: failure}
	return report, nil
}

// repairIfDamaged replaces a damaged copy with a repaired store. It returns no report if the copy is sound. If it
// fails, the copy's bbolt file is unchanged.
func (c *restoreCopy) repairIfDamaged(ctx context.Context) (*Report, error) {
	repairedDir := filepath.Join(c.dir, repairedDirName)
	if err := os.Mkdir(repairedDir, 0o700); err != nil {
		return nil, err
	}
	defer os.RemoveAll(repairedDir) //nolint:errcheck // it is removed again with the temporary directory

	var meta metaRow
	source, err := repair.Open(c.dir, &meta)
	if err != nil {
		return nil, err
	}
	report, err := c.checkAndRebuild(ctx, source, &meta, repairedDir)
	if err := errors.Join(err, source.Close()); err != nil {
		return nil, err
	}

	switch {
	case report != nil:
		return report, os.Rename(filepath.Join(repairedDir, fileName), c.path())
	case meta.Open:
		return nil, nil
	}
	c.hasJournal = false // a closed store is sound even if its log lacks a file
	return nil, removeJournalFiles(c.dir)
}

func (c *restoreCopy) checkAndRebuild(
	ctx context.Context, source *repair.Source, meta *metaRow, repairedDir string,
) (*Report, error) {
	if err := c.prepareSource(source, meta); err != nil {
		return nil, err
	}

	progress := repairProgress{report: c.opts.Progress, total: source.Size()}
	problems, losses, err := c.rebuildUnlessSound(ctx, source, filepath.Join(repairedDir, fileName), progress)
	if err != nil || len(problems) == 0 {
		return nil, err
	}
	report, err := finishRepairedStore(repairedDir, progress.ofStep(2))
	if err != nil {
		return nil, err
	}

	report.Problems = problems
	report.Repair = &Repair{Warnings: losses.Warnings, RecoveredTopics: losses.RecoveredTopics}
	for _, lost := range losses.Lost {
		report.Repair.Lost = append(report.Repair.Lost, LostRecords(lost))
	}
	return report, nil
}

// prepareSource checks that the repair applies to a source, and reads its write-ahead log.
func (c *restoreCopy) prepareSource(source *repair.Source, meta *metaRow) error {
	if meta.Format > currentFormat {
		return newFormatTooNewError(meta.Format)
	}
	if len(meta.Journal) != len(journal.ID{}) {
		return ErrForeign
	}
	if meta.Open && c.opts.Journal == nil {
		return errLoneFile
	}

	for b := range row.Buckets {
		if formatVersionThatAddedBucket(b) <= meta.Format && !source.HasBucket(b) {
			return errors.New("the list of buckets is damaged")
		}
	}

	// The log of a standby may have commits that were never replicated or acknowledged.
	if meta.Attachment != nil && !meta.Open {
		if err := removeJournalFiles(c.dir); err != nil {
			return err
		}
	}
	return source.ReadLog(journal.ID(meta.Journal), meta.Open, c.hasBadJournalSectors)
}

// rebuildUnlessSound checks the source while it builds the new file, because each reads all data. It abandons that
// file if the source turns out to have no problems.
func (c *restoreCopy) rebuildUnlessSound(
	ctx context.Context, source *repair.Source, path string, progress repairProgress,
) (problems []string, losses *repair.Report, err error) {
	hidden, err := source.HiddenProblems()
	if err != nil {
		return nil, nil, err
	}

	ctx, abandon := context.WithCancel(ctx)
	defer abandon()
	var checking sync.WaitGroup
	checking.Go(func() {
		if problems = c.findProblems(hidden); len(problems) == 0 {
			abandon()
		}
	})

	steps := repair.Progress{Copying: progress.ofStep(0), Verifying: progress.ofStep(1)}
	losses, err = source.Rebuild(ctx, path, boltOptions(), steps)
	checking.Wait()
	if len(problems) == 0 {
		return nil, nil, nil
	}
	return problems, losses, err
}

// findProblems checks the copy. If that finds nothing, it returns the problems that a check cannot see.
func (c *restoreCopy) findProblems(hidden []string) []string {
	report, err := Check(c.dir, nil)
	if err != nil {
		report = &Report{Problems: []string{err.Error()}}
	}

	if problems := slices.Concat(c.readProblems, report.Problems); len(problems) > 0 {
		return problems
	}
	return hidden
}

// finishRepairedStore turns the file that the repair has built into a store of its own, which must pass Check.
func finishRepairedStore(dir string, progress func(done, total int64)) (*Report, error) {
	err := modifyBackupFile(filepath.Join(dir, fileName), func(db *bbolt.DB) error {
		markLogReplayed := func(tx *bbolt.Tx) error { return editMeta(tx, func(m *metaRow) { m.Open = false }) }
		if err := db.Update(markLogReplayed); err != nil {
			return err
		}
		return convertToIndependentStore(db)
	})
	if err != nil {
		return nil, err
	}

	report, err := Check(dir, progress)
	if err == nil && len(report.Problems) > 0 {
		return nil, fmt.Errorf("the result of the repair fails its check: %s", report.Problems[0])
	}
	return report, err
}

// repairProgress shows the passes of a repair as one pass over the file.
type repairProgress struct {
	report func(done, total int64) // may be nil
	total  int64
}

func (p repairProgress) ofStep(step int) func(done, total int64) {
	const steps = 3
	return func(done, total int64) {
		if p.report != nil && total > 0 {
			finishedSteps := float64(step) + min(1, float64(done)/float64(total))
			p.report(int64(finishedSteps/steps*float64(p.total)), p.total)
		}
	}
}
