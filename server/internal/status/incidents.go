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

// maxIncidentSeries limits the findings that name a topic. Beyond it, incidents are counted by their code alone.
const maxIncidentSeries = 50

// maxRefusalsPerSeries limits the unresolved refusals that a finding tracks. With more, only time ends the finding.
const maxRefusalsPerSeries = 1000

// Incident is something that went wrong once. Those with the same code, topic and consumer add up to one finding.
type Incident struct {
	Code     string // one of codes.go, or a problem code
	Topic    string // "": none, or several
	Consumer string // of the topic; "": none
	Count    int64  // of the things that it has affected; 0 counts as 1
	// Urgent is for how long after the last incident the finding needs attention; 0: it never does.
	Urgent time.Duration
	// Sentence says what has happened so far.
	Sentence func(topic string, times int64) string
	Advice   string
	// Refusal is set if a retry can resolve the incident before Urgent has passed; see [Retries].
	Refusal *Refusal
}

// Incidents turns incidents into findings, in bounded memory. The zero value is ready, and safe for concurrent use.
type Incidents struct {
	Retries Retries

	mu     sync.Mutex
	series map[incidentKey]*incidentSeries
}

type incidentKey struct{ code, topic, consumer string }

func (in *Incident) key() incidentKey { return incidentKey{in.Code, in.Topic, in.Consumer} }

// incidentSeries is the latest of a series of incidents.
type incidentSeries struct {
	Incident
	first, last      time.Time
	times            int64
	ended            bool       // see [Incidents.End]
	topicExisted     bool       // the topic has been seen to exist during the series
	refusals         []*Refusal // the incidents that a retry can resolve
	lastUnresolvable time.Time  // the latest of all other incidents
}

// isResolved reports whether the series needs no attention.
func (s *incidentSeries) isResolved(now time.Time) bool {
	urgent := func(r *Refusal) bool { return r.isRecentAndUnresolved(now, s.Urgent) }
	return s.ended || now.Sub(s.lastUnresolvable) >= s.Urgent && !slices.ContainsFunc(s.refusals, urgent)
}

// Note counts an incident, and reports whether it begins a new series.
func (l *Incidents) Note(now time.Time, in Incident) (first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.series[in.key()]
	if s == nil && in.Topic != "" && !l.evictIfFull(now) {
		in.Topic, in.Consumer = "", ""
		s = l.series[in.key()]
	}
	in.Topic = strings.Clone(in.Topic) // a part of the request line would keep all of it in memory
	if first = s == nil || s.Urgent > 0 && s.isResolved(now); first {
		if l.series == nil {
			l.series = map[incidentKey]*incidentSeries{}
		}
		s = &incidentSeries{first: now} // trouble that comes back is new, even to somebody who has marked it as seen
		l.series[in.key()] = s
	}
	s.Incident, s.last = in, now
	s.times += max(in.Count, 1)
	if in.Refusal != nil && len(s.refusals) < maxRefusalsPerSeries {
		s.refusals = append(s.refusals, in.Refusal)
	} else {
		s.lastUnresolvable = now
	}
	return first
}

// End says that somebody has dealt with a series of incidents. Its finding stays listed, but is over.
func (l *Incidents) End(code, topic, consumer string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.series[incidentKey{code, topic, consumer}]; s != nil {
		s.ended = true
	}
}

// resolveAllInTopic ends all series in a topic.
func (l *Incidents) resolveAllInTopic(topic string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, s := range l.series {
		s.ended = s.ended || key.topic == topic
	}
}

// unresolvedKeysWithTopic returns the series that name a topic and need attention.
func (l *Incidents) unresolvedKeysWithTopic(now time.Time) (keys []incidentKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, s := range l.series {
		if key.topic != "" && !s.isResolved(now) {
			keys = append(keys, key)
		}
	}
	return keys
}

// setTopicExists records whether the topic of a series exists, and ends the series if the topic has disappeared.
func (l *Incidents) setTopicExists(key incidentKey, exists bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.series[key]; s != nil {
		s.ended, s.topicExisted = s.ended || s.topicExisted && !exists, exists
	}
}

// evictIfFull reports whether another tally fits. It forgets one that is over if necessary.
func (l *Incidents) evictIfFull(now time.Time) bool {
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

// Findings returns a finding for each series of the last day, newest series first.
func (l *Incidents) Findings(now time.Time) []openapi.Finding {
	l.Retries.prune(now)
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.series, func(_ incidentKey, s *incidentSeries) bool { return now.Sub(s.last) > findingRetention })
	var out []openapi.Finding
	for _, s := range slices.SortedFunc(maps.Values(l.series), func(a, b *incidentSeries) int {
		return cmp.Or(b.first.Compare(a.first), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.Code, b.Code))
	}) {
		s.refusals = dropResolvedAndExpired(s.refusals, now, s.Urgent)
		level := LevelAttention
		if s.isResolved(now) {
			level = LevelOver
			if !s.ended && now.Sub(s.first) < s.Urgent { // no refusal has aged out, so all were resolved
				s.Advice = "The refused requests were sent again and accepted. There is nothing to do."
			}
		}
		out = append(out, openapi.Finding{
			Level: level, Code: s.Code, Topic: s.Topic, Consumer: s.Consumer, Since: codec.FormatTime(s.first), Times: s.times,
			Sentence: s.Sentence(s.Topic, s.times), Advice: s.Advice,
		})
	}
	return out
}
