package kafka

import (
	"sync"
	"time"
)

// The first pause is short, because the followers of a new topic often lag only once.
const (
	minSharingPause = time.Second
	maxSharingPause = time.Minute
)

// sharingPauses holds the replica sets whose batches go alone for a while, because a shared request has timed out.
//
// Each batch that outlasts its shared request is sent a second time. On a cluster that always replicates that slowly,
// sharing would double the bytes and add a round trip. A pause therefore doubles whenever the next attempt fails too.
type sharingPauses struct {
	mu         sync.Mutex
	byReplicas map[replicaSetKey]sharingPause
}

type sharingPause struct {
	until  time.Time
	length time.Duration
}

func (p *sharingPauses) isPaused(replicas replicaSetKey) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Now().Before(p.byReplicas[replicas].until)
}

// begin starts a pause, unless another request that was in flight at the same time has done so.
func (p *sharingPauses) begin(replicas replicaSetKey) {
	p.mu.Lock()
	defer p.mu.Unlock()

	now, previous := time.Now(), p.byReplicas[replicas]
	if now.Before(previous.until) {
		return
	}

	length := min(max(2*previous.length, minSharingPause), maxSharingPause)
	pause := sharingPause{until: now.Add(length), length: length}
	if p.byReplicas == nil {
		p.byReplicas = map[replicaSetKey]sharingPause{}
	}
	p.byReplicas[replicas] = pause

	time.AfterFunc(length+maxSharingPause, func() { p.forgetIfLatest(replicas, pause) })
}

func (p *sharingPauses) forgetIfLatest(replicas replicaSetKey, pause sharingPause) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byReplicas[replicas].until.Equal(pause.until) {
		delete(p.byReplicas, replicas)
	}
}
