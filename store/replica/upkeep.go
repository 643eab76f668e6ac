package replica

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

const (
	lookEvery = time.Second
	// hungDisk is how long a write to the disk may be overdue before the writer makes way for a standby.
	hungDisk = 30 * time.Second
)

// upkeep is what a writer does besides rounds. It copies the tokens and watches the disk, uploads bases (newbase.go),
// cleans up (cleanup.go), and reads its slots back (verify.go). Each has a goroutine, so that none can hold up another.
type upkeep struct {
	*Server
	*remote // with a policy of its own
	rounds  *rounds
	store   *bolt.Store
	stop    context.CancelFunc
	running sync.WaitGroup

	copiedTokens []byte
	tokenTrouble string

	baseUploaded chan struct{} // wakes the clean-up
	cleanedTo    string        // the log has only fences up to this name

	// These are guarded by Server.mu.
	newest                      *newestBase // nil until the bases have been listed
	dueSince                    time.Time   // of the next base; zero: it is not due
	baseStep                    string      // what the next base is waiting for
	baseFailure, cleanUpFailure error
}

func newUpkeep(s *Server, r *rounds, st *bolt.Store) *upkeep {
	return &upkeep{Server: s, remote: s.with(upkeepPolicy), rounds: r, store: st, baseUploaded: make(chan struct{}, 1)}
}

func (u *upkeep) start(ctx context.Context) {
	ctx, u.stop = context.WithCancel(ctx)
	context.AfterFunc(u.rounds.life, u.stop) //nolint:contextcheck // it ends with the rounds
	u.copyTokens(ctx)
	for _, work := range []func(context.Context){u.watch, u.keepBases, u.keepClean, u.keepVerifying} {
		u.running.Go(func() { work(ctx) })
	}
}

// watch copies the tokens, and ends the rounds if the disk fails. A full disk is no reason, so that topics can be trimmed.
func (u *upkeep) watch(ctx context.Context) {
	for well := time.Now(); sleep(ctx, lookEvery) == nil; u.copyTokens(ctx) {
		u.publish()
		failure, _ := errors.AsType[*store.Error](u.store.Ready())
		switch {
		case failure == nil || failure.Code != store.CodeStorageFailed:
			well = time.Now()
		case failure.Err != nil || time.Since(well) >= hungDisk: // without a cause, it is only slow so far
			u.rounds.stop(fmt.Errorf("this server stops writing, because its disk has failed: %w", failure))
		}
	}
}

func (u *upkeep) copyTokens(ctx context.Context) {
	content, err := u.tokens.read()
	if err == nil && content != nil && !bytes.Equal(content, u.copiedTokens) {
		soon, cancel := context.WithTimeout(ctx, lookEvery)
		defer cancel()
		if err = u.store.PutTokens(soon, content); err == nil {
			u.copiedTokens = content
		}
	}
	if err == nil {
		u.tokenTrouble = ""
	} else if ctx.Err() == nil && err.Error() != u.tokenTrouble {
		u.tokenTrouble = err.Error()
		u.log.WarnContext(ctx, "the tokens cannot be copied to the bucket", slog.Any("error", err))
	}
}

// backoff is the time before a base or a clean-up that has failed is tried again.
type backoff struct{ last time.Duration }

// after returns how long to wait after an attempt: nothing after a success, and then longer and longer.
func (b *backoff) after(err error) time.Duration {
	if b.last = min(max(2*b.last, time.Minute), time.Hour); err == nil {
		b.last = 0
	}
	return b.last
}

// report publishes the result of a base or a clean-up.
func (u *upkeep) report(ctx context.Context, result *error, err error) {
	if ctx.Err() != nil {
		return // the server is stopping
	}
	if err != nil {
		u.log.WarnContext(ctx, "a base could not be uploaded, or old objects could not be deleted from the bucket; the server will try again", slog.Any("error", err))
	}
	u.update(func() { *result = err })
	u.publish()
}

// publish brings the status up to date. It does not depend on the work that it describes, which may hang.
func (u *upkeep) publish() {
	due := u.baseIsDue()
	u.update(func() {
		if u.status.BaseError = ""; u.newest != nil && u.newest.known() {
			u.status.BaseAt = u.newest.head.time()
		}
		if err := cmp.Or(u.baseFailure, u.overdue(due), u.cleanUpFailure); err != nil {
			u.status.BaseError = err.Error()
		}
	})
}

func (u *upkeep) lastObject() *object {
	u.rounds.mu.RLock()
	defer u.rounds.mu.RUnlock()
	return u.rounds.last
}
