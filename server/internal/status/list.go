package status

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

const (
	// While no page is open, the looks at the consumers can be a minute apart. If the last one is older than freshLook,
	// [Monitor.List] waits up to listWait for another, so that somebody who has just fixed a problem sees the effect.
	freshLook = 5 * time.Second
	listWait  = 3 * time.Second
	// staleSample is the age at which a sample shows that the next one hangs, for example on the disk.
	staleSample = 30 * time.Second
)

// sampled is what one sample has found. Its times do not come from [Config.Now], because they go with timers.
type sampled struct {
	openapi.ServerStatus
	unlisted []openapi.Finding
	at       time.Time
	lookedAt time.Time // see [Report]
	standby  bool      // it has no consumers to look at
}

// List returns the current findings. It fails only if ctx ends.
func (m *Monitor) List(ctx context.Context) (openapi.FindingList, error) {
	giveUp := time.After(listWait)
	for {
		m.mu.Lock()
		s, changed, ended := m.sampled, m.changed, m.ended
		m.mu.Unlock()
		if ended || s.standby || time.Since(s.lookedAt) < freshLook {
			return s.list(), nil
		}
		select {
		case <-changed:
		case <-giveUp:
			return s.list(), nil
		case <-ctx.Done():
			return openapi.FindingList{}, ctx.Err()
		}
	}
}

// open returns the findings that need attention, listed or not.
func (s *sampled) open() []openapi.Finding {
	return slices.DeleteFunc(slices.Concat(s.Findings, s.unlisted), func(f openapi.Finding) bool { return f.Level == LevelOver })
}

func (s *sampled) list() openapi.FindingList {
	open := s.open()
	out := openapi.FindingList{Open: len(open), Summary: summarize(open), Findings: append([]openapi.Finding{}, s.Findings...)}
	slices.SortStableFunc(out.Findings, WorstFirst) // the status has those of producers at its end
	if n := len(s.unlisted); n > 0 {
		out.Summary += fmt.Sprintf("; the list leaves out %d of them", n)
	}
	switch {
	case time.Since(s.at) >= staleSample:
		out.Summary += "; this is out of date, because the server's checks hang"
	case s.standby:
		out.Summary += "; this server is a standby, so ask the writer about delivery"
		out.Complete = true
	case s.lookedAt.IsZero():
		out.Summary += "; the server could not look at all consumers, so findings may be missing"
	default:
		out.Complete = true
	}
	return out
}

// summarize counts the open findings, and names the worst. It leaves out the finding's sentence, which may quote a
// record key: the summary reaches logs and uptime monitors, and an erasure does not.
func summarize(open []openapi.Finding) string {
	if len(open) == 0 {
		return "no finding needs attention"
	}
	worst := slices.MinFunc(open, WorstFirst)
	name := worst.Code
	if worst.Topic != "" {
		name += " in " + worst.Topic
	}
	if len(open) == 1 {
		return "1 finding needs attention: " + name
	}
	return fmt.Sprintf("%d findings need attention, and the worst is %s", len(open), name)
}
