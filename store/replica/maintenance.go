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
	maintenanceInterval = time.Second
	// hungDiskTimeout is how long a write to the disk may be overdue before the writer makes way for a standby.
	hungDiskTimeout = 30 * time.Second
)

// maintenance is what a writer does besides rounds. It copies the tokens and watches the disk, uploads bases (newbase.go),
// cleans up (cleanup.go), and reads its slots back (verify.go). Each has a goroutine, so that none can hold up another.
type maintenance struct {
	*Server
	*bucketClient // with a policy of its own
	uploader      *uploader
	store         *bolt.Store
	stop          context.CancelFunc
	running       sync.WaitGroup

	replicatedTokens []byte
	lastTokenError   string

	baseUploaded chan struct{} // wakes the clean-up
	cleanedTo    string        // the log has only fences up to this name

	// These are guarded by Server.mu.
	newest                      *newestBackupInfo // nil until the bases have been listed
	dueSince                    time.Time         // of the next base; zero: it is not due
	baseStep                    string            // what the next base is waiting for
	baseFailure, cleanUpFailure error
}

func newMaintenance(s *Server, u *uploader, st *bolt.Store) *maintenance {
	return &maintenance{Server: s, bucketClient: s.withRetryPolicy(maintenancePolicy), uploader: u, store: st, baseUploaded: make(chan struct{}, 1)}
}

func (m *maintenance) start(ctx context.Context) {
	ctx, m.stop = context.WithCancel(ctx)
	context.AfterFunc(m.uploader.ctx, m.stop) //nolint:contextcheck // it ends with the rounds
	m.replicateAccessTokens(ctx)
	for _, work := range []func(context.Context){m.watchDiskAndTokens, m.baseBackupLoop, m.cleanUpLoop, m.verifyWritesLoop} {
		m.running.Go(func() { work(ctx) })
	}
}

// watchDiskAndTokens copies the tokens, and ends the rounds if the disk fails. A full disk is no reason, so that topics can be trimmed.
func (m *maintenance) watchDiskAndTokens(ctx context.Context) {
	for lastHealthy := time.Now(); sleep(ctx, maintenanceInterval) == nil; m.replicateAccessTokens(ctx) {
		m.updateBackupStatus()
		failure, _ := errors.AsType[*store.Error](m.store.Ready())
		switch {
		case failure == nil || failure.Code != store.CodeStorageFailed:
			lastHealthy = time.Now()
		case failure.Err != nil || time.Since(lastHealthy) >= hungDiskTimeout: // without a cause, it is only slow so far
			m.uploader.stop(fmt.Errorf("this server stops writing, because its disk has failed: %w", failure))
		}
	}
}

func (m *maintenance) replicateAccessTokens(ctx context.Context) {
	content, err := m.tokens.read()
	if err == nil && content != nil && !bytes.Equal(content, m.replicatedTokens) {
		soon, cancel := context.WithTimeout(ctx, maintenanceInterval)
		defer cancel()
		if err = m.store.PutTokens(soon, content); err == nil {
			m.replicatedTokens = content
		}
	}
	if err == nil {
		m.lastTokenError = ""
	} else if ctx.Err() == nil && err.Error() != m.lastTokenError {
		m.lastTokenError = err.Error()
		m.log.WarnContext(ctx, "the tokens cannot be copied to the bucket", slog.Any("error", err))
	}
}

// backoff is the time before a base or a clean-up that has failed is tried again.
type backoff struct{ last time.Duration }

// nextDelay returns how long to wait after an attempt: nothing after a success, and then longer and longer.
func (b *backoff) nextDelay(err error) time.Duration {
	if b.last = min(max(2*b.last, time.Minute), time.Hour); err == nil {
		b.last = 0
	}
	return b.last
}

// recordTaskResult publishes the result of a base or a clean-up.
func (m *maintenance) recordTaskResult(ctx context.Context, result *error, err error) {
	if ctx.Err() != nil {
		return // the server is stopping
	}
	if err != nil {
		m.log.WarnContext(ctx, "a base could not be uploaded, or old objects could not be deleted from the bucket; the server will try again", slog.Any("error", err))
	}
	m.withLock(func() { *result = err })
	m.updateBackupStatus()
}

// updateBackupStatus brings the status up to date. It does not depend on the work that it describes, which may hang.
func (m *maintenance) updateBackupStatus() {
	due := m.isBaseBackupDue()
	m.withLock(func() {
		if m.status.BaseError = ""; m.newest != nil && m.newest.exists() {
			m.status.BaseAt = m.newest.header.time()
		}
		if err := cmp.Or(m.baseFailure, m.checkBackupOverdue(due), m.cleanUpFailure); err != nil {
			m.status.BaseError = err.Error()
		}
	})
}

func (m *maintenance) lastLogObject() *logObject {
	m.uploader.mu.RLock()
	defer m.uploader.mu.RUnlock()
	return m.uploader.last
}
