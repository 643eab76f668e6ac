package replica

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

const (
	probePrefix = "probe/"
	// A MinIO with two pools checks the condition only in the pool that it picks for a write. It gets through one race of
	// eight writes about one time in three, so there are many.
	racers      = 8
	races       = 20
	racesAtOnce = 2
	// raceTime is long, because racers queue for their name, and the bucket has just shown that it can be reached.
	raceTime = 30 * time.Second
	// slowProbe is how long the test of a bucket may take before a warning explains the delay.
	slowProbe = 15 * time.Second
)

// prober tests a bucket.
type prober struct {
	*remote
	mu    sync.Mutex
	names []string // that it may have written
}

// probe tests what safety rests on, because some object stores accept a condition and ignore it. It fails with
// [bucket.ErrUnsafe]. It leaves nothing behind, unless the bucket is locked: then locked is a [bucket.ErrLocked].
func (r *remote) probe(ctx context.Context) (locked, err error) {
	r.log.InfoContext(ctx, "testing the bucket's conditional writes")
	warning := time.AfterFunc(slowProbe, func() {
		r.log.WarnContext(ctx, "still testing the bucket; with some object stores this takes more than a minute")
	})
	defer warning.Stop()
	p := &prober{remote: r}
	err = p.run(ctx)
	cleaning := context.WithoutCancel(ctx)
	if err != nil { // the bucket may be gone, or the user may have interrupted
		var cancel context.CancelFunc
		cleaning, cancel = context.WithTimeout(cleaning, attemptTime)
		defer cancel()
	}
	if refused := p.cleanUp(cleaning); errors.Is(refused, bucket.ErrLocked) {
		locked = refused
	} else {
		err = cmp.Or(err, refused)
	}
	if errors.Is(err, bucket.ErrDenied) {
		err = fmt.Errorf("%w; the credentials must allow reading, writing, listing and deleting", err)
	}
	return locked, err
}

func (p *prober) run(ctx context.Context) error {
	for _, test := range []func(context.Context) error{p.writeTwice, p.readMissing} {
		if err := test(ctx); err != nil {
			return err
		}
	}
	racing, ctx := errgroup.WithContext(ctx)
	racing.SetLimit(racesAtOnce)
	for i := range races {
		racing.Go(func() error {
			return p.retry(ctx, func(ctx context.Context) error { return p.race(ctx, i < racesAtOnce) })
		})
	}
	return racing.Wait()
}

func (p *prober) newName() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.names = append(p.names, probePrefix+rand.Text())
	return p.names[len(p.names)-1]
}

// cleanUp fails only if deleting is refused. An object that a busy bucket keeps does no harm.
func (p *prober) cleanUp(ctx context.Context) error {
	deleting, ctx := errgroup.WithContext(ctx)
	deleting.SetLimit(deletesAtOnce)
	for _, name := range p.names {
		deleting.Go(func() error { return p.delete(ctx, name) })
	}
	if err := deleting.Wait(); errors.Is(err, bucket.ErrRefused) {
		return err
	}
	return nil
}

func unsafe(what string) error {
	return fmt.Errorf("the bucket is unsafe and cannot be used: %s, so %w", what, bucket.ErrUnsafe)
}

// writeTwice repeats each write under the same name, since a store may allow only one write a second to a name.
func (p *prober) writeTwice(ctx context.Context) error {
	name := p.newName()
	err := p.retry(ctx, func(ctx context.Context) error {
		exists := p.create(ctx, attemptTime, name, []byte("first"))
		if !errors.Is(exists, bucket.ErrExists) {
			return exists
		}
		// The name is new, so the request has been repeated, or else it has been refused.
		_, err := p.get(ctx, name, mostBare)
		if errors.Is(err, bucket.ErrMissing) {
			return p.missingAfterAll(ctx, exists)
		}
		return err
	})
	if err != nil {
		return err
	}
	switch err := p.retry(ctx, func(ctx context.Context) error { return p.create(ctx, attemptTime, name, []byte("second")) }); {
	case err == nil:
		return unsafe("it ignores the condition If-None-Match (at Google, ifGenerationMatch)")
	case !errors.Is(err, bucket.ErrExists):
		return err
	}
	return nil
}

// readMissing tests what every server does to find the end of the log. Without the right to list, S3 answers 403.
func (p *prober) readMissing(ctx context.Context) error {
	switch _, err := p.get(ctx, probePrefix+rand.Text(), mostBare); {
	case errors.Is(err, bucket.ErrMissing):
		return nil
	case err == nil, errors.Is(err, errLarge):
		return unsafe("a read finds an object that was never written")
	case errors.Is(err, bucket.ErrDenied):
		return fmt.Errorf("a missing object must be answered with 404, which at S3 may need s3:ListBucket without a condition on the prefix: %w", err)
	default:
		return err
	}
}

// race writes a new name several times at once. If readBack is set, it also looks for the winner's object.
func (p *prober) race(ctx context.Context, readBack bool) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	name := p.newName()
	var results [racers]error
	var racing sync.WaitGroup
	for i := range byte(racers) {
		// A write that is canceled could arrive after the clean-up.
		racing.Go(func() { results[i] = p.create(context.WithoutCancel(ctx), raceTime, name, []byte{i}) })
	}
	racing.Wait()
	winner := slices.Index(results[:], nil)
	switch {
	case winner < 0: // its answer was lost
		return requestError{results[0]}
	case slices.Contains(results[winner+1:], nil):
		return unsafe("it ignores the condition If-None-Match when writes come at the same time, as a MinIO with several pools does")
	case !readBack:
		return nil
	}
	content, err := p.get(ctx, name, anySize)
	if errors.Is(err, bucket.ErrMissing) || err == nil && !bytes.Equal(content, []byte{byte(winner)}) { // below racers
		return unsafe("a read does not show what was just written")
	}
	if err != nil {
		return err
	}
	found, err := p.list(ctx, name, "", 1)
	if err == nil && len(found) == 0 {
		return unsafe("a list does not show what was just written")
	}
	return err
}
