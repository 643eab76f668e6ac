package webhook

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

// namedTopics is how many topics the finding of an outage names. It only counts the others.
const namedTopics = 20

// missed is the period that a sender should redeliver: from the start of the first outage that it did not ride out to
// the end of the last. Times are in milliseconds since 1970.
type missed struct {
	from, to int64
	several  bool // there was more than one outage
}

// outageFindings tells for each source which outages of the last day its sender should redeliver. Sources with the same
// answer share a finding. It looks at all outages, because a quick restart must not hide a long outage before it.
func (s *Service) outageFindings(ctx context.Context, now time.Time) []openapi.Finding {
	alive := s.outages.durable.Load()
	if alive == nil {
		return nil
	}
	since := now.Add(-outageListed)
	listed := endedAfter(alive.Outages, since)
	if len(listed) == 0 && !s.loaded.lockoutEndedAfter(since) {
		return nil
	}
	sources := s.loaded.allSources()
	clockAhead := status.ClockAhead(s.engine)
	// A start with the clock far ahead looks like an outage that ends in the future, and would need attention until then.
	inFuture := func(o outage) bool { return o.To > now.Add(status.ClockTolerance).UnixMilli() }
	listed = slices.DeleteFunc(slices.Clone(listed), inFuture)
	var recent, older redeliveries
	for _, src := range sources {
		if src.locked() { // its outage has no end yet, and the finding about the key says what to do
			continue
		}
		topic, _ := s.engine.Topic(store.Peek(ctx), src.stored.Topic) // if that fails, the topic counts as older than any outage
		all := endedAfter(s.loaded.outagesOf(src.stored.TopicID, alive.Outages, now.UnixMilli()), since)
		all = slices.DeleteFunc(slices.Clone(all), inFuture)
		created := topic.CreatedAt.Add(-clockAhead)
		calm := len(endedAfter(all, now.Add(-calmAfter)))
		recent.add(src, missedBy(src, created, all[:calm]))
		older.add(src, missedBy(src, created, all[calm:]))
	}
	findings := slices.Concat(recent.findings(status.LevelAttention), older.findings(status.LevelOver))
	if len(findings) > 0 || len(listed) == 0 || len(sources) == 0 || slices.ContainsFunc(sources, (*Source).locked) {
		return findings
	}
	from, to := formatMillis(listed[0].From), formatMillis(listed[0].To)
	return []openapi.Finding{{
		Code: status.CodeHookOutage, Level: status.LevelOver, Since: from,
		Sentence: fmt.Sprintf("Webhooks may have been turned away from %s to %s, because no server was ready.", from, to),
		Advice:   "There is nothing to redeliver: the senders of all sources that existed then retry by themselves.",
	}}
}

// endedAfter returns those of the outages, which are listed newest first, that ended after a time.
func endedAfter(outages []outage, t time.Time) []outage {
	if at := slices.IndexFunc(outages, func(o outage) bool { return o.To <= t.UnixMilli() }); at >= 0 {
		return outages[:at]
	}
	return outages
}

// redeliveries groups topics by the period that their sources have missed.
type redeliveries struct {
	periods []missed // in the order of their first topic
	topics  map[missed][]string
}

func (r *redeliveries) add(src *Source, m missed) {
	if m == (missed{}) {
		return
	}
	if r.topics == nil {
		r.topics = map[missed][]string{}
	}
	if r.topics[m] == nil {
		r.periods = append(r.periods, m)
	}
	r.topics[m] = append(r.topics[m], src.stored.Topic)
}

// findings returns one finding for each missed period, which names all topics whose sources have missed it.
func (r *redeliveries) findings(level string) (findings []openapi.Finding) {
	for _, m := range r.periods {
		findings = append(findings, m.finding(level, r.topics[m]))
	}
	return findings
}

// missedBy returns the period that a source has missed in some outages, or the zero value if it has missed nothing.
func missedBy(src *Source, topicCreated time.Time, outages []outage) (m missed) {
	for _, o := range outages {
		if src.retries() && o.short() || topicCreated.UnixMilli() >= o.To {
			continue
		}
		m = missed{from: o.From, to: max(m.to, o.To), several: m.to != 0 || o.Merged}
	}
	return m
}

func (m missed) finding(level string, topics []string) openapi.Finding {
	names := strings.Join(topics[:min(len(topics), namedTopics)], ", ")
	if more := len(topics) - namedTopics; more > 0 {
		names += " and " + counted(int64(more), "more topic", "more topics")
	}
	when := "from %s to %s"
	if m.several {
		when = "several times between %s and %s"
	}
	when = fmt.Sprintf(when, formatMillis(m.from), formatMillis(m.to))
	f := openapi.Finding{
		Code: status.CodeHookOutage, Level: level, Since: formatMillis(m.from),
		Sentence: fmt.Sprintf("Webhooks for %s may have been turned away %s, because no server was ready.", names, when),
		Advice: "Have the senders redeliver that period: not all do by themselves. Events that have arrived are not stored again. " +
			status.Command("source show", "", topics[0]) + " lists the outages.",
	}
	if len(topics) == 1 {
		f.Topic = topics[0]
	}
	return f
}

func formatMillis(ms int64) string { return formatTime(time.UnixMilli(ms)) }
