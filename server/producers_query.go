package server

import (
	"cmp"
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

// producerActiveWindow is how long a producer counts as active after its last batch.
const producerActiveWindow = time.Minute

// sortedProducerTokenPrefix identifies the page tokens of GET /producers, which also encode the sort field and
// order.
const sortedProducerTokenPrefix = "f"

// producerListRow is one producer in the result of GET /producers, with the values needed to filter and sort
// it.
type producerListRow struct {
	store.ProducerSummary
	counters   store.Counters
	hasTrouble bool     // set only for the filter "refused"
	sortKey    [2]int64 // value of the sort field, then the producer ID; both negated for descending order
}

// producerSortKeys maps each value of the sort parameter to the function that extracts that field from a
// producer.
var producerSortKeys = map[string]func(*producerListRow) int64{
	"pid":           func(p *producerListRow) int64 { return p.ID },
	"epoch":         func(p *producerListRow) int64 { return p.Epoch },
	"partitions":    func(p *producerListRow) int64 { return int64(p.Partitions) },
	"lastSeq":       func(p *producerListRow) int64 { return p.Newest.Seq },
	"lastOffset":    func(p *producerListRow) int64 { return p.Newest.Offset },
	"lastTimestamp": func(p *producerListRow) int64 { return p.LastTimestamp.UnixMilli() },
	"expiresAt": func(p *producerListRow) int64 {
		if p.ExpiresAt.IsZero() { // a producer that never expires gets the largest sort key
			return math.MaxInt64
		}
		return p.ExpiresAt.UnixMilli()
	},
	"accepted":   func(p *producerListRow) int64 { return p.counters.Accepted },
	"duplicate":  func(p *producerListRow) int64 { return p.counters.Duplicate },
	"outOfOrder": func(p *producerListRow) int64 { return p.counters.OutOfOrder },
	"fenced":     func(p *producerListRow) int64 { return p.counters.Fenced },
	"reused":     func(p *producerListRow) int64 { return p.counters.Reused },
	"held":       func(p *producerListRow) int64 { return p.counters.Held },
}

// producerStateFilters maps each value of the state parameter to the predicate that selects the matching
// producers.
var producerStateFilters = map[string]func(p *producerListRow, now time.Time) bool{
	"active": func(p *producerListRow, now time.Time) bool { return now.Sub(p.LastTimestamp) < producerActiveWindow },
	"idle":   func(p *producerListRow, now time.Time) bool { return now.Sub(p.LastTimestamp) >= producerActiveWindow },
	"refused": func(p *producerListRow, _ time.Time) bool {
		return p.hasTrouble || p.counters.OutOfOrder+p.counters.Fenced+p.counters.Reused > 0
	},
}

// producerListQuery holds the filters, sort order and pagination of GET /producers.
type producerListQuery struct {
	sort        string // name of the field to sort by
	key         func(*producerListRow) int64
	sign        int64                                        // 1 for ascending order, -1 for descending
	topic       string                                       // topic to filter by; "" matches all
	partition   int                                          // partition of that topic to filter by; -1 matches all
	pid         int64                                        // producer ID to filter by; -1 matches all
	search      string                                       // part of an ID, or of a name in lower case; "" matches all
	state       string                                       // the name of stateFilter
	stateFilter func(p *producerListRow, now time.Time) bool // nil matches producers in any state
	limit       int
	after       []int64 // sortKey of the last producer on the previous page; nil for the first page

	withFindings bool // the response also lists the producers that findings name
}

// parseProducerListQuery parses the query parameters of GET /producers.
func (q *queryParser) parseProducerListQuery() *producerListQuery {
	p := producerListQuery{sort: "pid", sign: 1, pid: q.intParam("pid", -1, 0, sequence.Max)}
	if v, ok := q.stringParam("sort"); ok {
		p.sort = v
	}
	p.key = producerSortKeys[p.sort]
	if p.key == nil {
		q.addValueError("sort", "must be one of "+strings.Join(slices.Sorted(maps.Keys(producerSortKeys)), ", "))
	}
	if order, ok := q.stringParam("order"); order == "desc" {
		p.sign = -1
	} else if ok && order != "asc" {
		q.addValueError("order", "must be asc or desc")
	}

	if v, ok := q.stringParam("topic"); ok {
		p.topic = v
		if v == "" {
			q.addError("topic", "is empty")
		}
	}
	p.partition = int(q.intParam("partition", -1, 0, store.MaxPartitions-1))
	if p.partition >= 0 && p.topic == "" {
		q.addError("partition", "needs the parameter topic")
	}
	if v, ok := q.stringParam("search"); ok {
		p.search = strings.ToLower(v)
	}
	if v, ok := q.stringParam("state"); ok {
		p.state, p.stateFilter = v, producerStateFilters[v]
		if p.stateFilter == nil {
			q.addValueError("state", "must be one of "+strings.Join(slices.Sorted(maps.Keys(producerStateFilters)), ", "))
		}
	}
	p.withFindings = q.boolParam("withFindings")

	limit, token := q.parsePagination(sortedProducerTokenPrefix)
	p.limit = limit
	if token != "" {
		p.after = make([]int64, 2)
		if _, err := fmt.Sscanf(token, p.pageTokenFormat(), &p.after[0], &p.after[1]); err != nil {
			q.addError("pageToken", "is from a list with another sort or order")
		}
	}
	return &p
}

// pageTokenFormat returns the format string for printing and scanning page tokens. It embeds the sort field and
// order, so that a token from a differently sorted list is rejected.
func (p *producerListQuery) pageTokenFormat() string {
	return fmt.Sprintf("%s,%d,%%d,%%d", p.sort, p.sign)
}

// matchesSearch reports whether a producer's ID or name contains the text that the query searches for.
func (p *producerListQuery) matchesSearch(st store.Engine, id int64) bool {
	return p.search == "" || strings.Contains(formatInt(id), p.search) ||
		strings.Contains(strings.ToLower(status.NameOf(st, id)), p.search)
}

// newRow returns a producer's row, with its counters and its sort key.
func (p *producerListQuery) newRow(o store.Outcomes, s *store.ProducerSummary, hasTrouble bool) producerListRow {
	row := producerListRow{ProducerSummary: *s, counters: o.Counters(s.ID, nil), hasTrouble: hasTrouble}
	row.sortKey = [2]int64{p.sign * p.key(&row), p.sign * s.ID}
	return row
}

// matchesIDAndState reports whether a producer passes the filters pid and state.
func (p *producerListQuery) matchesIDAndState(row *producerListRow, now time.Time) bool {
	return (p.pid < 0 || row.ID == p.pid) && (p.stateFilter == nil || p.stateFilter(row, now))
}

// matchesPartition reports whether a partition passes the filters topic and partition.
func (p *producerListQuery) matchesPartition(at store.Partition) bool {
	return (p.topic == "" || at.Topic == p.topic) && (p.partition < 0 || at.Number == p.partition)
}

// findIDsInPartition returns the ascending IDs of the producers that have state in the query's partition, if it has one.
func (p *producerListQuery) findIDsInPartition(ctx context.Context, st store.Engine) (ids []int64, err error) {
	if p.partition < 0 {
		return nil, nil
	}

	for after := int64(-1); ; after = ids[len(ids)-1] {
		states, err := st.PartitionProducers(ctx, store.Partition{Topic: p.topic, Number: p.partition}, after, maxPageSize)
		for i := range states {
			ids = append(ids, states[i].ID)
		}
		if err != nil || len(states) < maxPageSize {
			return ids, err
		}
	}
}

// findPage returns the producers on the requested page, plus one more if there is a next page. It keeps only
// the top limit+1 rows while it scans, so its memory does not grow with the number of producers.
//
// It also fills in the summaries of the troubled producers that have state, wherever they are in the list.
func (p *producerListQuery) findPage(
	ctx context.Context, st store.Engine, now time.Time, troubled map[int64]*troubledProducer,
) ([]producerListRow, error) {
	inPartition, err := p.findIDsInPartition(ctx, st)
	if err != nil {
		return nil, err
	}

	o := status.OutcomesOf(st)
	less := func(a, b producerListRow) bool { return slices.Compare(a.sortKey[:], b.sortKey[:]) < 0 }
	best := btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})

	// In the engine's own order, the scan can be limited to the page, unless troubled producers may be elsewhere.
	canScanPageOnly := p.sort == "pid" && p.sign > 0 && len(troubled) == 0
	after, size := int64(-1), maxPageSize
	switch {
	case p.pid >= 0:
		after, size = p.pid-1, 1
	case canScanPageOnly && p.after != nil:
		after = p.after[1]
	}
	if canScanPageOnly && p.stateFilter == nil && p.search == "" && p.partition < 0 {
		size = min(size, p.limit+1)
	}

	// The counters lack overlaps and expiries, and may have been evicted.
	hasTrouble := map[int64]bool{}
	if p.state == "refused" {
		troubles := o.Troubles()
		for i := range troubles {
			hasTrouble[troubles[i].Producer.ID] = true
		}
	}

	for {
		sums, err := st.Producers(ctx, p.topic, after, size)
		for _, s := range sums {
			after = s.ID
			if t := troubled[s.ID]; t != nil {
				t.summary = s
			}

			row := p.newRow(o, &s, hasTrouble[s.ID])
			_, isInPartition := slices.BinarySearch(inPartition, s.ID)
			if !p.matchesIDAndState(&row, now) || p.partition >= 0 && !isInPartition {
				continue
			}
			onEarlierPage := p.after != nil && slices.Compare(row.sortKey[:], p.after) <= 0
			// A gateway may have to ask Kafka for the name, so the search comes last, and ends when the client has gone.
			if onEarlierPage || ctx.Err() != nil || !p.matchesSearch(st, s.ID) {
				continue
			}

			best.Set(row)
			if best.Len() > p.limit+1 {
				best.PopMax()
			}
		}

		exhausted := len(sums) < size || p.pid >= 0
		pageComplete := canScanPageOnly && best.Len() > p.limit
		if err = cmp.Or(err, ctx.Err()); err != nil || exhausted || pageComplete {
			return best.Items(), err
		}
	}
}

// servePage runs the query and responds with one page of producers.
func (p *producerListQuery) servePage(
	x *request.Exchange, r *http.Request, st store.Engine, now time.Time,
) error {
	if p.topic != "" {
		if _, err := st.Topic(r.Context(), p.topic); err != nil {
			return err
		}
	}

	var troubled map[int64]*troubledProducer
	if p.withFindings {
		troubled = p.findTroubledProducers(st, now) //nolint:contextcheck // its lookups have a short timeout
	}

	ctx := store.Peek(r.Context())
	sums, err := p.findPage(ctx, st, now, troubled)
	if err != nil {
		return err
	}

	sums, next := paginate(sums, p.limit, sortedProducerTokenPrefix, func(s *producerListRow) string {
		return fmt.Sprintf(p.pageTokenFormat(), s.sortKey[0], s.sortKey[1])
	})
	items := mapSlice(sums, func(s *producerListRow) openapi.ProducerSummary { return toAPIProducerSummary(st, s) })
	list := openapi.ProducerList{Items: items, NextPageToken: next}

	if p.withFindings {
		for i := range sums {
			delete(troubled, sums[i].ID)
		}
		list.WithFindings, list.HasMoreWithFindings = p.listTroubled(ctx, st, now, troubled)
	}
	return sendJSONOnceReplicated(r.Context(), x, st, list)
}
