package repair

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sort"

	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt/internal/event"
	"github.com/oncelog/oncelog/store/bolt/internal/keyindex"
	"github.com/oncelog/oncelog/store/bolt/internal/records"
)

// A gap is a range of offsets whose events are lost. Its new events must agree with the surviving records, and with
// the idempotency keys that refer to them.
type gap struct {
	records.Span
	nextTime int64 // the time of the event after the gap, or 0 if there is none

	keyedBatches []records.Batch        // ranges that keys show to lie within one batch
	keyedByTime  map[int64]records.Span // the offsets that keys show to have been appended at each time
}

// findGaps compares the history with its base and with the partition's end, which it may extend.
func (p *partition) findGaps() {
	offset, number := p.snapshots[0].Offset, p.snapshots[0].Events
	skipTo := func(nextOffset int64, nextNumber uint64, at int64) {
		p.lacksEvents = p.lacksEvents || nextOffset != offset || nextNumber != number
		if from := max(offset, p.firstOffset()); from < nextOffset {
			offsets := records.Span{From: from, To: nextOffset}
			p.gaps = append(p.gaps, &gap{Span: offsets, nextTime: at, keyedByTime: map[int64]records.Span{}})
		}
	}

	for e := range p.out.events(p.uid, offset, number) {
		skipTo(e.Offset, e.Number, e.At)
		offset, number = e.NextOffset(), e.Number+1
		p.latest = max(p.latest, e.At)
		if e.Offset >= p.firstOffset() {
			p.verifying.total += e.Length
		}
	}

	p.end, p.eventCount = max(p.end, offset), max(p.eventCount, number)
	var lastAppend int64
	if last := p.segments[len(p.segments)-1]; last.Next == p.end {
		lastAppend = last.LastAt
	}
	skipTo(p.end, p.eventCount, lastAppend)
}

// eachKeyedRange visits the records to which each idempotency key refers.
func (r *rebuild) eachKeyedRange(visit func(*partition, records.Span, *keyindex.Entry)) error {
	return keyindex.EachEntry(r.out.tx, func(key *keyindex.Entry) {
		for _, stored := range key.Ranges {
			if p := r.byUID[stored.UID]; p != nil {
				count := int64(stored.Count) + int64(len(key.Following)/keyindex.HashLen)
				visit(p, records.Span{From: stored.Offset, To: stored.Offset + count}, key)
			}
		}
	})
}

// noteKey records what a key says about a gap, if it refers to one.
func (p *partition) noteKey(offsets records.Span, key *keyindex.Entry) {
	i := sort.Search(len(p.gaps), func(i int) bool { return p.gaps[i].To >= offsets.To })
	if i == len(p.gaps) || offsets.From < p.gaps[i].From {
		return
	}

	g := p.gaps[i]
	if !key.OfRecord || len(key.Following) > 0 {
		g.keyedBatches = append(g.keyedBatches, records.Batch{Span: offsets})
	}
	if known, ok := g.keyedByTime[key.At]; ok {
		offsets = records.Span{From: min(known.From, offsets.From), To: max(known.To, offsets.To)}
	}
	g.keyedByTime[key.At] = offsets
}

// fillGap stores events for all offsets of a gap. They are numbered later.
//
// An event takes the time of its key, or else the next known time, so that retention does not delete it early.
func (p *partition) fillGap(g *gap) error {
	surviving := p.survivingBatches(g)
	if n := len(surviving); n > 0 {
		p.report.warn("%v: the append times of offsets %d to %d are lost: those records can show a later time",
			p, surviving[0].From, surviving[n-1].To-1)
	}

	batches := mergeOverlapping(append(surviving, g.keyedBatches...))
	times := slices.SortedFunc(maps.Keys(g.keyedByTime), func(a, b int64) int {
		return cmp.Compare(g.keyedByTime[a].From, g.keyedByTime[b].From)
	})

	for offset := g.From; offset < g.To; {
		e := event.Event{Kind: event.KindBatch, Offset: offset, At: cmp.Or(g.nextTime, p.latest)}
		end := min(g.To, p.segmentEnd(offset), offset+math.MaxInt32)

		for len(times) > 0 && g.keyedByTime[times[0]].To <= offset {
			times = times[1:]
		}
		if len(times) > 0 {
			e.At, end = times[0], min(end, g.keyedByTime[times[0]].To)
		}

		if len(batches) > 0 && batches[0].From == offset {
			end, e.Length, e.CRC = batches[0].To, batches[0].Length, batches[0].CRC
			batches = batches[1:]
		} else if len(batches) > 0 {
			end = min(end, batches[0].From)
		}

		e.Count = int32(end - offset)
		if err := p.out.putEvent(p.uid, &e); err != nil {
			return err
		}
		offset = end
	}
	return nil
}

// survivingBatches describes the intact batches in a gap. Without an event, nothing confirms the key of a batch, so
// it is trusted only if it fits between its neighbours.
func (p *partition) survivingBatches(g *gap) (found []records.Batch) {
	covered := g.From
	rows := records.NewCursor(p.out.tx, p.uid, nil)
	for rows.SeekBack(g.From); rows.Offset() < g.To; {
		isPack := !rows.IsBatch()       // a pack has its offsets under its checksum
		parts, _ := rows.TakeVerified() // verifyRecords deals with a damaged row

		for _, part := range parts {
			fitsInGap := part.From >= covered && part.To <= min(g.To, p.segmentEnd(part.From))
			if fitsInGap && (isPack || part.To <= rows.Offset()) {
				found = append(found, records.Batch{Span: part.Span, Length: int64(len(part.Bytes)), CRC: batch.CRC(part.Bytes)})
			}
			covered = max(covered, part.To)
			p.out.countRead(len(part.Bytes))
		}
	}
	return found
}

// mergeOverlapping joins the ranges that overlap, and so belong to one batch. The CRC is right if that batch has
// survived whole, and is never compared otherwise.
func mergeOverlapping(ranges []records.Batch) (merged []records.Batch) {
	slices.SortFunc(ranges, func(a, b records.Batch) int { return cmp.Compare(a.From, b.From) })
	for _, r := range ranges {
		if len(merged) == 0 || r.From >= merged[len(merged)-1].To {
			merged = append(merged, r)
			continue
		}
		last := &merged[len(merged)-1]
		last.To, last.Length, last.CRC = max(last.To, r.To), last.Length+r.Length, cmp.Or(last.CRC, r.CRC)
	}
	return merged
}
