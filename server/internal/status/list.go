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
	maxScanAge      = 5 * time.Second
	scanWaitTimeout = 3 * time.Second
	// staleSampleAge is the age at which a sample shows that the next one hangs, for example on the disk.
	staleSampleAge = 30 * time.Second
)

// statusSnapshot is what one sample has found. Its times do not come from [Config.Now], because they go with timers.
type statusSnapshot struct {
	openapi.ServerStatus
	unlisted  []openapi.Finding
	at        time.Time
	scannedAt time.Time // see [Report]
	standby   bool      // it has no consumers to look at
}

// List returns the current findings. It fails only if ctx ends.
func (m *Monitor) List(ctx context.Context) (openapi.FindingList, error) {
	giveUp := time.After(scanWaitTimeout)
	for {
		m.mu.Lock()
		s, changed, ended := m.snapshot, m.changed, m.ended
		m.mu.Unlock()
		if ended || s.standby || time.Since(s.scannedAt) < maxScanAge {
			return s.toFindingList(), nil
		}
		select {
		case <-changed:
		case <-giveUp:
			return s.toFindingList(), nil
		case <-ctx.Done():
			return openapi.FindingList{}, ctx.Err()
		}
	}
}

// openFindings returns the findings that need attention, listed or not.
func (s *statusSnapshot) openFindings() []openapi.Finding {
	return slices.DeleteFunc(slices.Concat(s.Findings, s.unlisted), func(f openapi.Finding) bool { return f.Level == LevelOver })
}

func (s *statusSnapshot) toFindingList() openapi.FindingList {
	open := s.openFindings()
	out := openapi.FindingList{Open: len(open), Summary: summarizeFindings(open), Findings: append([]openapi.Finding{}, s.Findings...)}
	slices.SortStableFunc(out.Findings, WorstFirst) // the status has those of producers at its end
	if n := len(s.unlisted); n > 0 {
		out.Summary += fmt.Sprintf("; the list leaves out %d of them", n)
	}
	switch {
	case time.Since(s.at) >= staleSampleAge:
		out.Summary += "; this is out of date, because the server's checks hang"
	case s.standby:
		out.Summary += "; this server is a standby, so ask the writer about delivery"
		out.Complete = true
	case s.scannedAt.IsZero():
		out.Summary += "; the server could not look at all consumers, so findings may be missing"
	default:
		out.Complete = true
	}
	return out
}

// summarizeFindings counts the open findings, and names the worst. It leaves out the finding's sentence, which may quote a
// record key: the summary reaches logs and uptime monitors, and an erasure does not.
func summarizeFindings(open []openapi.Finding) string {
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
