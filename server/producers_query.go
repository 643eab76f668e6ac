package server

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/btree"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// activeFor is how long a producer counts as active after its last batch.
const activeFor = time.Minute

// sortedTokens marks the page tokens of lists of producers in all partitions.
const sortedTokens = "f"

// producerRow is a producer in a list.
type producerRow struct {
	store.ProducerSummary
	counters store.Counters
	place    [2]int64 // in the list: the key that it is sorted by, and the id; both negated if the largest comes first
}

// producerKeys are the values of sort.
var producerKeys = map[string]func(*producerRow) int64{
	"pid":           func(p *producerRow) int64 { return p.ID },
	"epoch":         func(p *producerRow) int64 { return p.Epoch },
	"partitions":    func(p *producerRow) int64 { return int64(p.Partitions) },
	"lastSeq":       func(p *producerRow) int64 { return p.Newest.Seq },
	"lastOffset":    func(p *producerRow) int64 { return p.Newest.Offset },
	"lastTimestamp": func(p *producerRow) int64 { return p.LastTimestamp.UnixMilli() },
	"expiresAt": func(p *producerRow) int64 {
		if p.ExpiresAt.IsZero() { // never
			return math.MaxInt64
		}
		return p.ExpiresAt.UnixMilli()
	},
	"accepted":   func(p *producerRow) int64 { return p.counters.Accepted },
	"duplicate":  func(p *producerRow) int64 { return p.counters.Duplicate },
	"outOfOrder": func(p *producerRow) int64 { return p.counters.OutOfOrder },
	"fenced":     func(p *producerRow) int64 { return p.counters.Fenced },
	"reused":     func(p *producerRow) int64 { return p.counters.Reused },
	"held":       func(p *producerRow) int64 { return p.counters.Held },
}

// producerStates are the values of state.
var producerStates = map[string]func(p *producerRow, now time.Time) bool{
	"active": func(p *producerRow, now time.Time) bool { return now.Sub(p.LastTimestamp) < activeFor },
	"idle":   func(p *producerRow, now time.Time) bool { return now.Sub(p.LastTimestamp) >= activeFor },
	"refused": func(p *producerRow, _ time.Time) bool {
		return p.counters.OutOfOrder+p.counters.Fenced+p.counters.Reused > 0
	},
}

// producerQuery is a request for a list of producers.
type producerQuery struct {
	sort  string // the name of the key
	key   func(*producerRow) int64
	sign  int64                                    // −1: the largest first
	topic string                                   // "": all
	pid   int64                                    // −1: all
	keep  func(p *producerRow, now time.Time) bool // nil: all
	limit int
	after []int64 // the place of the last producer on the previous page; nil: this is the first
}

// producerQuery parses the parameters of a list of producers.
func (q *query) producerQuery() *producerQuery {
	p := producerQuery{sort: "pid", sign: 1, pid: q.integer("pid", -1, 0, sequence.Max)}
	if v, ok := q.text("sort"); ok {
		p.sort = v
	}
	if p.key = producerKeys[p.sort]; p.key == nil {
		q.fault("sort", "must be one of "+strings.Join(slices.Sorted(maps.Keys(producerKeys)), ", "))
	}
	if order, ok := q.text("order"); order == "desc" {
		p.sign = -1
	} else if ok && order != "asc" {
		q.fault("order", "must be asc or desc")
	}
	if v, ok := q.text("topic"); ok {
		if p.topic = v; v == "" {
			q.fault("topic", "is empty")
		}
	}
	if v, ok := q.text("state"); ok {
		if p.keep = producerStates[v]; p.keep == nil {
			q.fault("state", "must be one of "+strings.Join(slices.Sorted(maps.Keys(producerStates)), ", "))
		}
	}
	limit, token := q.page(sortedTokens)
	if p.limit = limit; token != "" {
		p.after = make([]int64, 2)
		if _, err := fmt.Sscanf(token, p.token(), &p.after[0], &p.after[1]); err != nil {
			q.fault("pageToken", "is from a list with another sort or order")
		}
	}
	return &p
}

// token is the format of page tokens.
func (p *producerQuery) token() string { return fmt.Sprintf("%s,%d,%%d,%%d", p.sort, p.sign) }

// find returns the producers of the page, and one more if there is a next page. It keeps no others, so
// its memory does not depend on the number of producers.
func (p *producerQuery) find(ctx context.Context, producers store.Producers, o store.Outcomes, now time.Time) ([]producerRow, error) {
	best := btree.NewBTreeGOptions(func(a, b producerRow) bool { return slices.Compare(a.place[:], b.place[:]) < 0 }, btree.Options{NoLocks: true})
	byID := p.sort == "pid" && p.sign > 0
	after, size := int64(-1), maxPage
	switch {
	case p.pid >= 0:
		after, size = p.pid-1, 1
	case byID && p.after != nil:
		after = p.after[1]
	}
	if byID && p.keep == nil {
		size = min(size, p.limit+1)
	}
	for {
		sums, err := producers.Producers(ctx, p.topic, after, size)
		for _, s := range sums {
			after = s.ID
			row := producerRow{ProducerSummary: s, counters: o.Counters(s.ID, nil)}
			row.place = [2]int64{p.sign * p.key(&row), p.sign * s.ID}
			if p.pid >= 0 && s.ID != p.pid || p.keep != nil && !p.keep(&row, now) || p.after != nil && slices.Compare(row.place[:], p.after) <= 0 {
				continue
			}
			if best.Set(row); best.Len() > p.limit+1 {
				best.PopMax()
			}
		}
		if err != nil || len(sums) < size || p.pid >= 0 || byID && best.Len() > p.limit {
			return best.Items(), err
		}
	}
}

// answer runs the query and writes the page.
func (p *producerQuery) answer(x *request.Exchange, r *http.Request, st store.Engine, producers store.Producers, now time.Time) error {
	if p.topic != "" {
		if _, err := st.Topic(r.Context(), p.topic); err != nil {
			return err
		}
	}
	sums, err := p.find(store.Peek(r.Context()), producers, status.OutcomesOf(st), now)
	if err != nil {
		return err
	}
	sums, next := cutPage(sums, p.limit, sortedTokens, func(s *producerRow) string { return fmt.Sprintf(p.token(), s.place[0], s.place[1]) })
	items := convert(sums, func(s *producerRow) openapi.ProducerSummary { return summaryBody(st, s) })
	return sendPeeked(r.Context(), x, st, openapi.ProducerList{Items: items, NextPageToken: next})
}
