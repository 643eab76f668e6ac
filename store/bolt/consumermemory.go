package bolt

import (
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/fair"
	"github.com/oncelog/oncelog/store/internal/position"
)

// consumerSize is the memory of a consumer besides its positions, in positions. That includes its series in a scrape.
const consumerSize = 8

// positionBytes is how many bytes of done and handled offsets count as one more position.
const positionBytes = 256

// countPositions adds a consumer to the totals, or with a sign of −1 subtracts it.
func (s *Store) countPositions(c *consumer, sign int) {
	if len(c.positions) > 0 {
		n := sign * (len(c.positions) + consumerSize + c.setBytes/positionBytes)
		s.positions += n
		s.positionsOf[c.owner] += n
	}
}

// roomForPositions refuses more of something if all the memory for consumers is taken. A position may take as much as a
// producer.
func (s *Store) roomForPositions(principal, what string) error {
	if s.hasRoomForPositions(principal) {
		return nil
	}
	return store.Errorf(store.CodeInvalidArgument, "there is no memory left for %s; delete consumers that nobody needs, or raise --max-producers", what)
}

func (s *Store) hasRoomForPositions(principal string) bool {
	own := 0
	if principal != "" {
		own = s.positionsOf[principal]
	}
	return s.opts.maxPositions == 0 || fair.HasRoom(s.opts.maxPositions, s.positions, own)
}

// pastRanges returns how many ranges the past of a position may have. A seek has to work even if memory is short, so the
// past then stops growing, and forgets its lowest ranges instead.
func (s *Store) pastRanges(owner string, at *positionRow) int {
	if s.hasRoomForPositions(owner) {
		return position.PastRanges
	}
	return max(position.FewPastRanges, at.Past.Handled.Len())
}
