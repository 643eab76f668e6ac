package tails

// Deleting from the start of the bucket is cheapest, but stops at the first row that is still needed. One quiet
// partition would thus keep all obsolete rows behind its own. To sweep is to delete rows from the middle.

const (
	// maxSweptPages limits the pages that one checkpoint rewrites for a sweep. bbolt also rewrites their neighbours.
	maxSweptPages = 256
	// minObsoleteBytes keeps a small bucket from being swept after every flush.
	minObsoleteBytes = 1 << 20
)

// IsMostlyObsolete reports whether obsolete rows take so much of the bucket that the next plan deletes some.
func (l *Log) IsMostlyObsolete() bool { return l.obsoleteBytes > max(l.used.disk/2, minObsoleteBytes) }

// sweep deletes as many of the given rows as one checkpoint should, in their order.
func (p *planner) sweep(keys []Key) {
	pages := map[uint32]bool{}
	for _, key := range keys {
		i, found := p.log.find(key)
		if !found || i < p.oldestRow || p.sweeping[i] {
			p.plan.swept = append(p.plan.swept, deletion{index: alreadyDeleted})
			continue
		}

		r := &p.log.rows[i]
		pages[r.page] = true
		if len(pages) > maxSweptPages || !r.IsObsolete() && !p.flush(r.UID, ForRemoval) {
			return
		}
		p.sweepRow(i)
	}
}

// sweepMostlyObsoletePages deletes the obsolete rows of the pages in which they outweigh the needed ones. Sweeping any
// other page would write more than it frees.
func (p *planner) sweepMostlyObsoletePages() {
	rows := p.log.rows
	rewrittenPages := 0
	endOfLastSweptPage := p.oldestRow

	for end := p.oldestRow; end < len(rows) && rewrittenPages < maxSweptPages && p.deletionBytesLeft > 0; {
		start := end
		count, obsoleteBytes, neededBytes := p.measureFirstPage(rows[start:])
		end += count
		if obsoleteBytes <= neededBytes {
			continue
		}

		for i := start; i < end; i++ {
			if p.canDelete(&rows[i]) {
				p.sweepRow(i)
			}
		}
		p.deletionBytesLeft -= obsoleteBytes

		// Of consecutive pages that become empty, bbolt rewrites only the ends.
		if neededBytes > 0 || start != endOfLastSweptPage {
			rewrittenPages++
		}
		endOfLastSweptPage = end
	}
}

// measureFirstPage counts the rows that share a page with the first. As in the budget, pinned ones have no size.
func (p *planner) measureFirstPage(rows []Row) (count int, obsoleteBytes, neededBytes int64) {
	for ; count < len(rows) && rows[count].page == rows[0].page; count++ {
		switch r := &rows[count]; {
		case p.canDelete(r):
			obsoleteBytes += int64(r.bytes)
		case !r.IsPinned():
			neededBytes += int64(r.bytes)
		}
	}
	return count, obsoleteBytes, neededBytes
}

func (p *planner) sweepRow(index int) {
	p.sweeping[index] = true
	p.plan.swept = append(p.plan.swept, p.delete(index))
}

// oldestObsoleteRows returns about as many obsolete rows as one checkpoint can sweep.
func (l *Log) oldestObsoleteRows() (keys []Key) {
	var size int64
	for i := 0; i < len(l.rows) && len(keys) < l.obsoleteRows && size < stepBytes; i++ {
		if r := &l.rows[i]; r.IsObsolete() {
			keys = append(keys, r.Key)
			size += int64(r.bytes)
		}
	}
	return keys
}
