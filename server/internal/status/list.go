package status

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

const (
	// While no status page is open, scans of consumer lag can be a minute apart. If the latest scan is older
	// than maxScanAge, [Monitor.List] waits up to scanWaitTimeout for a new one, so that an operator who has
	// just fixed a problem sees the effect.
	maxScanAge      = 5 * time.Second
	scanWaitTimeout = 3 * time.Second
	// staleSampleAge is the age at which the latest status sample is reported as out of date. Samples are taken
	// every second, so this age means that sampling is blocked, for example on the disk.
	staleSampleAge = 30 * time.Second
)

// A statusSnapshot is the server's health as of one sample. Its timestamps use the real clock instead of
// [Config.Now], because real timers drive the sampling.
type statusSnapshot struct {
	openapi.ServerStatus
	unlisted  []openapi.Finding
	at        time.Time
	scannedAt time.Time // when consumer lag was last checked, or zero if that check is incomplete or stale
	standby   bool      // whether the server is a standby, which does not scan consumers
}

// List returns the current findings (status-page alerts) for which isVisible is true. Its counts and its summary leave out
// the others too. It fails only if ctx is done.
func (m *Monitor) List(ctx context.Context, isVisible func(*openapi.Finding) bool) (openapi.FindingList, error) {
	giveUp := time.After(scanWaitTimeout)
	for {
		m.mu.Lock()
		s, changed, ended := m.snapshot, m.changed, m.ended
		m.mu.Unlock()
		if ended || s.standby || time.Since(s.scannedAt) < maxScanAge {
			return s.filtered(isVisible).toFindingList(), nil
		}

		select {
		case <-changed:
		case <-giveUp:
			return s.filtered(isVisible).toFindingList(), nil
		case <-ctx.Done():
			return openapi.FindingList{}, ctx.Err()
		}
	}
}

// filtered returns a copy of the snapshot that has only some of its findings.
func (s *statusSnapshot) filtered(isVisible func(*openapi.Finding) bool) *statusSnapshot {
	isHidden := func(f openapi.Finding) bool { return !isVisible(&f) }
	visible := *s
	visible.Findings = slices.DeleteFunc(slices.Clone(s.Findings), isHidden)
	visible.unlisted = slices.DeleteFunc(slices.Clone(s.unlisted), isHidden)
	return &visible
}

// openFindings returns all unresolved alerts, including those that do not fit on the status page.
func (s *statusSnapshot) openFindings() []openapi.Finding {
	return slices.DeleteFunc(slices.Concat(s.Findings, s.unlisted), func(f openapi.Finding) bool {
		return f.Level == LevelOver
	})
}

func (s *statusSnapshot) toFindingList() openapi.FindingList {
	// A token that expires next week must not wake anybody up.
	isTokenNotice := func(f openapi.Finding) bool { return f.Code == CodeTokenExpiry }
	open := slices.DeleteFunc(s.openFindings(), isTokenNotice)
	out := openapi.FindingList{
		Open:     len(open),
		Summary:  summarizeFindings(open),
		Findings: append([]openapi.Finding{}, s.Findings...),
	}
	// Sort again by severity, because sampleServerStatus puts all alerts about producers last.
	slices.SortStableFunc(out.Findings, WorstFirst)

	if n := len(s.unlisted); n > 0 {
		out.Summary += fmt.Sprintf("; the list leaves out %d of them", n)
	}
	if slices.ContainsFunc(s.Findings, isTokenNotice) {
		out.Summary += "; a token expires within a week"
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

// summarizeFindings returns one line with the number of unresolved alerts, and the code and topic of the most
// severe. It omits that alert's message, which may quote a record key. The summary ends up in logs and uptime
// monitors, from which sensitive data cannot be erased.
func summarizeFindings(open []openapi.Finding) string {
	if len(open) == 0 {
		return "no finding needs attention"
	}

	worst := slices.MinFunc(open, WorstFirst)
	name := worst.Code
	if worst.Topic != "" {
		name += fmt.Sprintf(" in topic %q", worst.Topic)
	}

	if len(open) == 1 {
		return "1 finding needs attention: " + name
	}
	return fmt.Sprintf("%d findings need attention, and the worst is %s", len(open), name)
}
