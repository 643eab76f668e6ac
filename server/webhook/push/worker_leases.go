package push

import (
	"context"
	"strconv"

	"github.com/oncelog/oncelog/store"
)

// maxPartitionsPerClaim is how many partitions a worker requests at once from a [multiLeaseLog]. Each claim is a
// durable write, so with a bucket, claiming hundreds of partitions one by one would take many seconds.
const maxPartitionsPerClaim = 256

// A leaseID identifies a lease in both of the ways in which a [Log] may release it.
type leaseID struct {
	member     string
	generation int64
}

// requestLeases waits for partitions with records, and leases them to member. It asks for several only if they can be
// released separately.
func (w *Worker) requestLeases(ctx context.Context, member string) ([]store.Lease, error) {
	if log, ok := w.opts.Log.(multiLeaseLog); ok {
		return log.ClaimUpTo(ctx, member, maxPartitionsPerClaim)
	}
	return w.opts.Log.Claim(ctx, member)
}

// unusedConsumerMemberName returns a member name that none of the worker's partition leases uses. Each claim needs such
// a name, because it releases all partitions that the same member already holds.
func (w *Worker) unusedConsumerMemberName() string {
	w.mu.Lock()
	defer w.mu.Unlock()

	inUse := map[string]bool{}
	for pp := range w.allPushers {
		inUse[pp.member] = true
	}
	for n := 1; ; n++ {
		if name := w.opts.Member + "-" + strconv.Itoa(n); !inUse[name] {
			return name
		}
	}
}

// releaseLeases ends the given leases, and none that the worker's other pushers are using.
func (w *Worker) releaseLeases(leases ...leaseID) error {
	if log, ok := w.opts.Log.(multiLeaseLog); ok && len(leases) > 0 {
		return w.releaseByGeneration(log, leases)
	}

	for _, l := range leases {
		if err := w.releaseMemberLease(l.member); err != nil {
			return err
		}
	}
	return nil
}

func (w *Worker) releaseByGeneration(log multiLeaseLog, leases []leaseID) error {
	generations := make([]int64, len(leases))
	for i, l := range leases {
		generations[i] = l.generation
	}

	// The request also releases whatever its member holds, so it uses the name without a number, which never claims.
	return w.sendRelease(func(ctx context.Context) error { return log.ReleaseLeases(ctx, w.opts.Member, generations) })
}

func (w *Worker) releaseMemberLease(member string) error {
	return w.sendRelease(func(ctx context.Context) error { return w.opts.Log.Release(ctx, member) })
}

// sendRelease calls release with a context that outlasts a pause, and reports a failure to [Options.OnError].
func (w *Worker) sendRelease(release func(context.Context) error) error {
	ctx, cancel := w.newStorageCallContext()
	defer cancel()

	err := release(ctx)
	if err != nil {
		w.reportStorageHealth(err)
	}
	return err
}
