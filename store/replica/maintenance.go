package replica

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

const (
	maintenanceInterval = time.Second
	// hungDiskTimeout is how long the local store may report a stuck disk write before the primary steps down,
	// so that a standby can take over.
	hungDiskTimeout = 30 * time.Second
)

// maintenanceRunner runs the primary's background tasks. It replicates the access tokens and watches the disk,
// uploads base backups (maintenance_backup.go), deletes expired objects (maintenance_cleanup.go), reads log objects
// back (verify.go), and audits the bucket after an outage (audit.go). Each of the five has its own goroutine, so that
// a slow task cannot block the others.
type maintenanceRunner struct {
	*Server
	*bucketClient // overrides the Server's bucket client, which retries forever, with one that gives up eventually
	uploader      *uploader
	store         *bolt.Store
	stop          context.CancelFunc
	running       sync.WaitGroup

	replicatedTokens []byte
	lastTokenError   string

	baseUploaded chan struct{} // wakes cleanUpLoop after a new base backup has been uploaded
	// cleanedTo is the name of the last expired log object that cleanup has visited. The next cleanup resumes after it.
	cleanedTo string

	// The following fields are guarded by Server.mu.
	newest   *newestBackupInfo // the newest base backup; nil until the bucket has been listed
	dueSince time.Time         // when the next base backup became due; zero if none is due
	baseStep string            // what the pending base backup waits for, shown if it is overdue
	damage   *damageError      // what an audit has found, until a new base backup has mended it

	baseFailure, cleanUpFailure, auditFailure error
}

func newMaintenanceRunner(s *Server, u *uploader, st *bolt.Store) *maintenanceRunner {
	return &maintenanceRunner{
		Server:       s,
		bucketClient: s.withRetryPolicy(maintenancePolicy),
		uploader:     u,
		store:        st,
		baseUploaded: make(chan struct{}, 1),
	}
}

func (m *maintenanceRunner) start(ctx context.Context) {
	ctx, m.stop = context.WithCancel(ctx)
	context.AfterFunc(m.uploader.ctx, m.stop) //nolint:contextcheck // maintenance must stop when the uploader does
	m.replicateAccessTokens(ctx)

	tasks := []func(context.Context){
		m.watchDiskAndAccessTokens, m.baseBackupLoop, m.cleanUpLoop, m.verifyWritesLoop, m.auditLoop,
	}
	for _, work := range tasks {
		m.running.Go(func() { work(ctx) })
	}
}

// watchDiskAndAccessTokens runs once a second to replicate changed access tokens, refresh the status, and stop the
// uploader if the local disk has failed. A full disk does not count as a failure, because the server must
// remain the primary for an operator to free space by trimming topics.
func (m *maintenanceRunner) watchDiskAndAccessTokens(ctx context.Context) {
	for lastHealthy := time.Now(); sleep(ctx, maintenanceInterval) == nil; m.replicateAccessTokens(ctx) {
		m.updateBackupStatus()
		failure, _ := errors.AsType[*store.Error](m.store.Ready())
		switch {
		case failure == nil || failure.Code != store.CodeStorageFailed:
			lastHealthy = time.Now()
		case failure.Err != nil || time.Since(lastHealthy) >= hungDiskTimeout:
			// Step down as primary: immediately after an I/O error (failure.Err is set), or once a disk write
			// has been stuck for hungDiskTimeout.
			m.uploader.stop(fmt.Errorf("this server stops writing, because its disk has failed: %w", failure))
		}
	}
}

func (m *maintenanceRunner) replicateAccessTokens(ctx context.Context) {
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

// backoff computes the exponential delay before a failed background task is retried.
type backoff struct{ last time.Duration }

// nextDelay returns how long to wait after an attempt that returned err. The delay is 0 after a success, and
// doubles from one minute up to one hour with consecutive failures.
func (b *backoff) nextDelay(err error) time.Duration {
	b.last = min(max(2*b.last, time.Minute), time.Hour)
	if err == nil {
		b.last = 0
	}
	return b.last
}

// recordTaskResult stores the error of a background task in *result, logs it if it is not nil, and
// refreshes the server's status.
func (m *maintenanceRunner) recordTaskResult(ctx context.Context, result *error, err error) {
	if ctx.Err() != nil {
		return // errors caused by the server shutting down are not reported
	}
	if err != nil {
		m.log.WarnContext(ctx, "a base could not be uploaded, or objects of the bucket could not be deleted or verified; "+
			"the server will try again", slog.Any("error", err))
	}
	m.withLock(func() { *result = err })
	m.updateBackupStatus()
}

// updateBackupStatus refreshes the time of the newest base backup, and any failure of a background task, in the
// server's status. It does not wait for those tasks, so it can report a backup that hangs.
func (m *maintenanceRunner) updateBackupStatus() {
	due := m.isBaseBackupDue()
	m.withLock(func() {
		m.status.BaseError = ""
		if m.newest != nil && m.newest.exists() {
			m.status.BaseAt = m.newest.header.time()
		}

		err := cmp.Or(m.baseFailure, m.checkBackupOverdue(due), m.cleanUpFailure, m.auditFailure)
		if m.damage != nil {
			err = errors.Join(m.damage, err)
		}
		if err != nil {
			m.status.BaseError = strings.ReplaceAll(err.Error(), "\n", "; ")
		}
	})
}

func (m *maintenanceRunner) lastLogObject() *logObject {
	m.uploader.mu.RLock()
	defer m.uploader.mu.RUnlock()
	return m.uploader.last
}
