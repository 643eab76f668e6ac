package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/replica/bucket"
)

// A follower that is behind fetches up to mostAhead slots at once, with mostAheadBytes together.
const (
	mostAhead      = 32
	mostAheadBytes = 64 << 20
)

// follower brings a directory up to date with the log, for a server and for a restore.
type follower struct {
	*remote
	dir    string
	engine bolt.Options
	tokens tokenFile
	meter  *meter
	until  time.Time // later objects are left out; zero: none are

	store   string         // the log's id
	copy    *bolt.Follower // nil while the directory is closed
	last    *object        // that the directory has
	loaded  bool           // whether a base has been loaded
	applied func(*object)  // may be nil
}

// errUntil means that the next object is from after the time to restore.
var errUntil = errors.New("the time has been reached")

var errBrokenChain = errors.New("this object does not follow from the one before it")

// identify finds out which store the bucket has. It fails with [ErrNoStore].
func (f *follower) identify(ctx context.Context) error {
	o, err := f.read(ctx, 0, anySize)
	if errors.Is(err, bucket.ErrNoBucket) {
		return fmt.Errorf("%w: %w", ErrNoStore, err)
	}
	if err != nil && !errors.Is(err, bucket.ErrMissing) {
		return err
	}
	_, errBases := f.bases(ctx)
	switch none := errors.Is(errBases, errNoBase); {
	case errBases != nil && !none:
		return errBases
	case o == nil && none:
		return fmt.Errorf("%w; check the prefix, or create a store with oncelog bucket init", ErrNoStore)
	case o == nil: // or init has run just now
		if o, err = f.read(ctx, 0, anySize); err != nil {
			return missingIsDamage(0, err)
		}
	case none:
		if later, err := f.list(ctx, logPrefix, slotName(0), 1); err != nil || len(later) > 0 {
			return errors.Join(err, errBases)
		}
		return fmt.Errorf("%w yet: oncelog bucket init has not finished; if it has failed, empty the prefix and run it again", ErrNoStore)
	}
	f.store = o.store
	return nil
}

func missingIsDamage(slot uint64, err error) error {
	if errors.Is(err, bucket.ErrMissing) {
		return damaged(slot, errors.New("it is missing"))
	}
	return err
}

// attachment describes the directory, or returns nil if it is empty. It fails if it has another store.
func (f *follower) attachment() (*bolt.Attachment, error) {
	at, err := bolt.Attached(f.dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil, nil //nolint:nilnil // an empty directory is no error
	case err == nil && at.Store != f.store:
		return nil, fmt.Errorf("data directory %s: %w, but to another bucket or prefix; check --bucket, or use an empty directory", f.dir, bolt.ErrNotAttached)
	}
	return &at, err
}

// open opens the directory, or loads a base if the directory is empty. Opening deletes the journal. So open first checks
// that the bucket has the very slot at which the main file ends, and then that it has what the journal adds. If a check
// fails, only a newer base may replace the directory.
func (f *follower) open(ctx context.Context, at *bolt.Attachment) error {
	if at == nil {
		return f.load(ctx)
	}
	o, err := f.read(ctx, at.Place.Slot, anySize)
	if err == nil && o.place() != at.Place {
		err = damaged(o.Slot, fmt.Errorf("this object differs from the one that the data directory %s has applied", f.dir))
	}
	if err != nil {
		return f.skip(ctx, at.Place.Slot+1, missingIsDamage(at.Place.Slot, err))
	}
	f.last = o
	if err := f.secureJournal(ctx, at); err != nil || f.loaded {
		return err
	}
	return f.resume(o)
}

// resume opens the directory, which may have only a part of its last object.
func (f *follower) resume(o *object) (err error) {
	if f.copy, err = bolt.OpenFollower(f.dir, f.engine); err != nil {
		return err
	}
	return f.apply(o)
}

func (f *follower) close() error {
	if f.copy == nil {
		return nil
	}
	defer func() { f.copy = nil }()
	return f.copy.Close()
}

// choose returns the newest base that is not too new.
func (f *follower) choose(ctx context.Context) (base, error) {
	all, err := f.bases(ctx)
	i := len(all) - 1
	if err == nil && !f.until.IsZero() {
		i, err = f.newestAt(ctx, all, f.until)
	}
	if err != nil {
		return base{}, err
	}
	if i >= 0 {
		return all[i], nil
	}
	oldest, err := f.read(ctx, all[0].slot, anySize)
	if err != nil {
		return base{}, errors.Join(ErrTooEarly, err)
	}
	// Rounded up, so that the time in the message works.
	return base{}, fmt.Errorf("%w, which is from %s", ErrTooEarly, oldest.time().Truncate(time.Millisecond).Add(time.Millisecond).Format(time.RFC3339Nano))
}

// load replaces the directory with a base. If that is cleaned up meanwhile, there is a newer one.
func (f *follower) load(ctx context.Context) error {
	f.close() //nolint:errcheck // its contents are being replaced
	for tried := ""; ; {
		b, err := f.choose(ctx)
		if err != nil {
			return err
		}
		err = f.loadBase(ctx, &b)
		if !errors.Is(err, bucket.ErrMissing) || b.name() == tried {
			return missingIsDamage(b.slot, err)
		}
		tried = b.name()
	}
}

func (f *follower) loadBase(ctx context.Context, b *base) error {
	o, err := f.read(ctx, b.slot, anySize)
	if err != nil {
		return err
	}
	f.log.InfoContext(ctx, "loading a base from the bucket", slog.Uint64("slot", b.slot), slog.Int64("bytes", b.size))
	options := bolt.LoadOptions{Store: f.store, Place: o.place(), SHA256: b.sum, SaveTokens: f.tokens.write}
	d, err := f.download(ctx, b.name(), wholeObject)
	if err == nil {
		err = bolt.Load(ctx, f.dir, f.meter.reader(ctx, stepLoad, d, b.size), options)
		err = cmp.Or(d.failure, err) // which is no damage
		d.close()
	}
	if err != nil {
		return fmt.Errorf("load %s: %w", b.name(), err)
	}
	f.loaded = true
	return f.resume(o)
}

// skip goes on from a base at or after a slot, if a failure is damage and there is one. Otherwise it returns the failure.
func (f *follower) skip(ctx context.Context, slot uint64, failure error) error {
	if !errors.Is(failure, ErrDamaged) {
		return failure
	}
	switch b, err := f.choose(ctx); {
	case err != nil:
		return err
	case b.slot < slot:
		return failure
	}
	return f.load(ctx)
}

// apply adds an object to the directory.
func (f *follower) apply(o *object) error {
	if o.store != f.store {
		return damaged(o.Slot, errors.New("it belongs to another store"))
	}
	groups, err := o.groups()
	if err != nil {
		return err
	}
	save := f.tokens.write
	if f.wrote(o) {
		save = nil // the file is where the change came from, and may be newer
	}
	if err := f.copy.Follow(o.place(), groups, save); err != nil {
		return err
	}
	o.packed = nil
	if f.last = o; f.applied != nil {
		f.applied(o)
	}
	return nil
}

// wrote reports whether an object comes from this directory.
func (f *follower) wrote(o *object) bool { return o.author.directory == f.copy.Attachment().Directory }

// catchUp follows the log up to a slot that is missing, which need not be the end; see survey. step, unless it is nil, is
// called after each object.
func (f *follower) catchUp(ctx context.Context, step func()) error {
	for {
		err := f.replay(ctx, step)
		if errors.Is(err, bucket.ErrMissing) {
			return nil
		}
		if err := f.skip(ctx, f.last.Slot+1, err); err != nil {
			return err
		}
	}
}

// replay applies objects until something fails. The more it finds, the more it fetches at once.
func (f *follower) replay(ctx context.Context, step func()) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type fetched struct {
		*object
		err error
	}
	var ahead []chan fetched
	for width := 1; ; {
		for len(ahead) < width {
			slot, most, result := f.last.Slot+1+uint64(len(ahead)), int64(mostAheadBytes/width), make(chan fetched, 1)
			ahead = append(ahead, result)
			go func() {
				o, err := f.read(ctx, slot, most)
				result <- fetched{o, err}
			}()
		}
		next := <-ahead[0]
		ahead = ahead[1:]
		if errors.Is(next.err, errLarge) {
			next.object, next.err = f.read(ctx, f.last.Slot+1, anySize)
		}
		switch {
		case next.err != nil:
			return next.err
		case next.Previous != f.last.hash:
			return damaged(next.Slot, errBrokenChain)
		case !f.until.IsZero() && next.time().After(f.until):
			return errUntil
		}
		width = max(1, min(width+1, mostAhead, mostAheadBytes/(2*len(next.packed)+1)))
		if err := f.apply(next.object); err != nil {
			return err
		}
		if step != nil {
			step()
		}
	}
}

// outlook is why the next slot was missing.
type outlook int

const (
	atEnd   outlook = iota // the log had nothing after it, so there is no gap
	grown                  // the log has grown since, and what comes after the slot is unknown
	skipped                // the slot was cleaned up, and a later base has been loaded
)

// survey finds out why the next slot was missing. It fails with [ErrDamaged] for a gap that no base has replaced.
func (f *follower) survey(ctx context.Context) (outlook, error) {
	slot := f.last.Slot + 1
	seen, err := f.whyMissing(ctx, slot)
	if err != nil {
		return skipped, f.skip(ctx, slot, err)
	}
	return seen, nil
}

// whyMissing fails with [ErrDamaged] if a missing slot is not the end of the log. The order matters: a later object
// proves that only if the slot is missing after that object was seen.
func (f *follower) whyMissing(ctx context.Context, slot uint64) (outlook, error) {
	later, err := f.list(ctx, logPrefix, slotName(slot), 1)
	if err != nil {
		return 0, err
	}
	switch _, err := f.read(ctx, slot, 0); {
	case errors.Is(err, errLarge), err == nil, errors.Is(err, ErrDamaged):
		if len(later) == 0 {
			return atEnd, nil
		}
		return grown, nil
	case !errors.Is(err, bucket.ErrMissing):
		return 0, err
	}
	all, err := f.bases(ctx)
	if err != nil {
		return 0, err
	}
	if all[len(all)-1].slot < slot && len(later) == 0 {
		return atEnd, nil
	}
	return 0, damaged(slot, errors.New("this object is missing, although later ones exist"))
}

// reachEnd follows the log to an end that it had during the call, and reports its progress.
func (f *follower) reachEnd(ctx context.Context) error {
	for {
		from := f.last.Slot
		end, err := f.estimateEnd(ctx)
		if err != nil {
			return err
		}
		total := int64(end - from) // far below the limit
		step := func() {
			if f.last.Slot < end {
				f.meter.report(ctx, stepReplay, int64(f.last.Slot-from), total) // below total
			}
		}
		step()
		seen := grown
		if err = f.catchUp(ctx, step); err == nil {
			seen, err = f.survey(ctx)
		}
		if err != nil && !errors.Is(err, errUntil) {
			return err
		}
		if total > 0 {
			f.meter.report(ctx, stepReplay, total, total)
		}
		if seen != skipped {
			return nil
		}
	}
}

// estimateEnd finds the last slot to within an eighth, with a few requests. It is only good for showing progress.
func (f *follower) estimateEnd(ctx context.Context) (uint64, error) {
	from := f.last.Slot
	end := from
	for {
		page, err := f.list(ctx, logPrefix, slotName(end), pageSize)
		if err != nil || len(page) < pageSize {
			return end + uint64(len(page)), err
		}
		end += max(pageSize, (end-from)/8)
	}
}
