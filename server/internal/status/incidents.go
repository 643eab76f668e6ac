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

// maxIncidents limits the findings that name a topic. Beyond it, incidents are counted by their code alone.
const maxIncidents = 50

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

	mu      sync.Mutex
	tallies map[incidentKey]*tally
}

type incidentKey struct{ code, topic, consumer string }

func (in *Incident) key() incidentKey { return incidentKey{in.Code, in.Topic, in.Consumer} }

// tally is the latest of a series of incidents.
type tally struct {
	Incident
	first, last      time.Time
	times            int64
	ended            bool       // see [Incidents.End]
	topicExisted     bool       // the topic has been seen to exist during the series
	refusals         []*Refusal // the incidents that a retry can resolve
	lastUnresolvable time.Time  // the latest of all other incidents
}

// over reports whether the series needs no attention.
func (t *tally) over(now time.Time) bool {
	urgent := func(r *Refusal) bool { return r.isUrgent(now, t.Urgent) }
	return t.ended || now.Sub(t.lastUnresolvable) >= t.Urgent && !slices.ContainsFunc(t.refusals, urgent)
}

// Note counts an incident, and reports whether it begins a new series.
func (l *Incidents) Note(now time.Time, in Incident) (first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.tallies[in.key()]
	if t == nil && in.Topic != "" && !l.makeRoom(now) {
		in.Topic, in.Consumer = "", ""
		t = l.tallies[in.key()]
	}
	in.Topic = strings.Clone(in.Topic) // a part of the request line would keep all of it in memory
	if first = t == nil || t.Urgent > 0 && t.over(now); first {
		if l.tallies == nil {
			l.tallies = map[incidentKey]*tally{}
		}
		t = &tally{first: now} // trouble that comes back is new, even to somebody who has marked it as seen
		l.tallies[in.key()] = t
	}
	t.Incident, t.last = in, now
	t.times += max(in.Count, 1)
	if in.Refusal != nil && len(t.refusals) < maxRefusalsPerSeries {
		t.refusals = append(t.refusals, in.Refusal)
	} else {
		t.lastUnresolvable = now
	}
	return first
}

// End says that somebody has dealt with a series of incidents. Its finding stays listed, but is over.
func (l *Incidents) End(code, topic, consumer string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if t := l.tallies[incidentKey{code, topic, consumer}]; t != nil {
		t.ended = true
	}
}

// endTopic ends all series in a topic.
func (l *Incidents) endTopic(topic string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, t := range l.tallies {
		t.ended = t.ended || key.topic == topic
	}
}

// openInTopics returns the series that name a topic and need attention.
func (l *Incidents) openInTopics(now time.Time) (keys []incidentKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, t := range l.tallies {
		if key.topic != "" && !t.over(now) {
			keys = append(keys, key)
		}
	}
	return keys
}

// setTopicExists records whether the topic of a series exists, and ends the series if the topic has disappeared.
func (l *Incidents) setTopicExists(key incidentKey, exists bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if t := l.tallies[key]; t != nil {
		t.ended, t.topicExisted = t.ended || t.topicExisted && !exists, exists
	}
}

// makeRoom reports whether another tally fits. It forgets one that is over if necessary.
func (l *Incidents) makeRoom(now time.Time) bool {
	if len(l.tallies) < maxIncidents {
		return true
	}
	for key, t := range l.tallies {
		if key.topic != "" && t.over(now) {
			delete(l.tallies, key)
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
	maps.DeleteFunc(l.tallies, func(_ incidentKey, t *tally) bool { return now.Sub(t.last) > forgetTrouble })
	var out []openapi.Finding
	for _, t := range slices.SortedFunc(maps.Values(l.tallies), func(a, b *tally) int {
		return cmp.Or(b.first.Compare(a.first), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Consumer, b.Consumer), cmp.Compare(a.Code, b.Code))
	}) {
		t.refusals = stillUrgent(t.refusals, now, t.Urgent)
		level := LevelAttention
		if t.over(now) {
			level = LevelOver
			if !t.ended && now.Sub(t.first) < t.Urgent { // no refusal has aged out, so all were resolved
				t.Advice = "The refused requests were sent again and accepted. There is nothing to do."
			}
		}
		out = append(out, openapi.Finding{
			Level: level, Code: t.Code, Topic: t.Topic, Consumer: t.Consumer, Since: codec.FormatTime(t.first), Times: t.times,
			Sentence: t.Sentence(t.Topic, t.times), Advice: t.Advice,
		})
	}
	return out
}
