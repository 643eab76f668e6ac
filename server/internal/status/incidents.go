package status

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
)

// maxIncidentSeries limits the number of per-topic alerts on the status page. Beyond the limit, problems in
// further topics share one alert per error code.
const maxIncidentSeries = 50

// maxRefusalsPerSeries limits how many rejected requests one alert tracks while it waits for their retries.
// Beyond the limit, the alert can only time out; successful retries no longer resolve it.
const maxRefusalsPerSeries = 1000

// Incident is a single occurrence of a problem, such as a rejected request. Incidents with the same code, topic
// and consumer form a series, which is shown as one finding (status-page alert).
type Incident struct {
	Code     string // the kind of problem: an alert code from codes.go, or an API error code
	Topic    string // empty if the incident concerns no topic, or several
	Consumer string // empty if the incident concerns no particular consumer
	Count    int64  // the number of affected requests or records; 0 is treated as 1
	// Urgent is how long the alert stays active after the latest incident. If it is 0, the alert is only
	// informational.
	Urgent time.Duration
	// Sentence formats the alert's message, given the total count of all its incidents so far.
	Sentence func(topic string, times int64) string
	Advice   string
	// QuotedDetail is the detail of an error response, if Advice ends with one. The status page offers no command in it
	// for copying.
	QuotedDetail string
	// Reason is why a request was refused, if that can differ within a series. Quote then adds the commonest reason to
	// the finding, given how many of the finding's incidents had it.
	Reason string
	Quote  func(f *openapi.Finding, reason string, times int64)
	// Refusal is set if the incident is a rejected request, whose successful retry resolves the incident early;
	// see [Retries].
	Refusal *Refusal
}

// Incidents aggregates incidents into findings (status-page alerts), in bounded memory. The zero value is ready
// to use, and it is safe for concurrent use.
type Incidents struct {
	Retries Retries

	mu     sync.Mutex
	series map[incidentKey]*incidentSeries
}

type incidentKey struct{ code, topic, consumer string }

func (in *Incident) key() incidentKey { return incidentKey{in.Code, in.Topic, in.Consumer} }

// An incidentSeries aggregates the incidents with the same code, topic and consumer. It embeds the most recent
// one.
type incidentSeries struct {
	Incident
	first, last      time.Time
	times            int64
	reasons          reasonCounts
	wasRetried       bool       // whether every rejected request was sent again and accepted
	ended            bool       // whether the alert was resolved by End, or by the deletion of its topic
	topicExisted     bool       // whether the topic existed when it was last checked
	refusals         []*Refusal // the rejected requests that a successful retry can resolve
	lastUnresolvable time.Time  // when the latest incident occurred that no retry can resolve
}

// isResolved reports whether the alert for these incidents is over: it was ended explicitly, or each incident
// has either aged out or been retried successfully.
func (s *incidentSeries) isResolved(now time.Time) bool {
	urgent := func(r *Refusal) bool { return r.isRecentAndUnresolved(now, s.Urgent) }
	return s.ended || now.Sub(s.lastUnresolvable) >= s.Urgent && !slices.ContainsFunc(s.refusals, urgent)
}

// Note records an incident. It reports whether the incident starts a new alert instead of adding to an existing
// one.
func (l *Incidents) Note(now time.Time, in Incident) (first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	s := l.series[in.key()]
	if s == nil && in.Topic != "" && !l.evictResolvedIfFull(now) {
		in.Topic, in.Consumer = "", ""
		s = l.series[in.key()]
	}

	// The topic may be a substring of the HTTP request line. Clone it so that the whole line is not kept in
	// memory.
	in.Topic = strings.Clone(in.Topic)

	first = s == nil || s.Urgent > 0 && s.isResolved(now)
	if first {
		if l.series == nil {
			l.series = map[incidentKey]*incidentSeries{}
		}
		// A problem that recurs gets a new start time, so the status page shows it as new even to an operator
		// who dismissed it before.
		s = &incidentSeries{first: now}
		l.series[in.key()] = s
	}

	s.Incident = in
	s.last = now
	s.times += max(in.Count, 1)
	if in.Quote != nil {
		s.reasons.add(in.Reason)
	}
	if in.Refusal != nil && len(s.refusals) < maxRefusalsPerSeries {
		s.refusals = append(s.refusals, in.Refusal)
	} else {
		s.lastUnresolvable = now
	}
	return first
}

// End marks the alert for this code, topic and consumer as resolved. The status page continues to list it.
func (l *Incidents) End(code, topic, consumer string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.series[incidentKey{code, topic, consumer}]; s != nil {
		s.ended = true
	}
}

// resolveAllInTopic marks all incidents in a topic as resolved.
func (l *Incidents) resolveAllInTopic(topic string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, s := range l.series {
		s.ended = s.ended || key.topic == topic
	}
}

// unresolvedTopicIncidents returns the keys of the active alerts that concern a specific topic.
func (l *Incidents) unresolvedTopicIncidents(now time.Time) (keys []incidentKey) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for key, s := range l.series {
		if key.topic != "" && !s.isResolved(now) {
			keys = append(keys, key)
		}
	}
	return keys
}

// setTopicExists records whether the topic of an alert exists. It resolves the alert if the topic existed
// before and is now gone.
func (l *Incidents) setTopicExists(key incidentKey, exists bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.series[key]; s != nil {
		s.ended = s.ended || s.topicExisted && !exists
		s.topicExisted = exists
	}
}

// evictResolvedIfFull reports whether another alert fits within maxIncidentSeries. At the limit, it tries to
// make space by evicting a resolved alert.
func (l *Incidents) evictResolvedIfFull(now time.Time) bool {
	if len(l.series) < maxIncidentSeries {
		return true
	}

	for key, s := range l.series {
		if key.topic != "" && s.isResolved(now) {
			delete(l.series, key)
			return true
		}
	}
	return false
}

// Findings returns one status-page alert for each combination of code, topic and consumer that had an incident
// in the last 24 hours, newest first.
func (l *Incidents) Findings(now time.Time) []openapi.Finding {
	l.Retries.pruneRejectedRequests(now)

	l.mu.Lock()
	defer l.mu.Unlock()

	maps.DeleteFunc(l.series, func(_ incidentKey, s *incidentSeries) bool { return now.Sub(s.last) > findingRetention })

	var out []openapi.Finding
	newestFirst := slices.SortedFunc(maps.Values(l.series), func(a, b *incidentSeries) int {
		return cmp.Or(
			b.first.Compare(a.first),
			cmp.Compare(a.Topic, b.Topic),
			cmp.Compare(a.Consumer, b.Consumer),
			cmp.Compare(a.Code, b.Code),
		)
	})
	for _, s := range newestFirst {
		s.refusals = dropResolvedAndExpired(s.refusals, now, s.Urgent)
		level := LevelAttention
		if s.isResolved(now) {
			level = LevelOver
			// The alert ended before its timeout, which means that every rejected request was retried
			// successfully.
			s.wasRetried = s.wasRetried || !s.ended && now.Sub(s.first) < s.Urgent
		}

		f := openapi.Finding{
			Level:    level,
			Code:     s.Code,
			Topic:    s.Topic,
			Consumer: s.Consumer,
			Since:    codec.FormatTime(s.first),
			Times:    s.times,
			Sentence: s.Sentence(s.Topic, s.times),
			Advice:   s.Advice,

			QuotedDetail: s.QuotedDetail,
		}
		if s.Quote != nil {
			commonest := s.reasons.commonest()
			s.Quote(&f, commonest.text, commonest.times)
		}
		if s.wasRetried {
			f.Advice = "The refused requests were sent again and accepted. There is nothing to do."
			f.QuotedDetail = ""
		}
		out = append(out, f)
	}
	return out
}
