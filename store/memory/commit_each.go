package memory

import (
	"context"

	"github.com/oncelog/oncelog/store"
)

// CommitEach commits the writes one after another. It implements [store.Local].
func (s *Store) CommitEach(ctx context.Context, units []store.Unit) ([]store.Result, error) {
	results := make([]store.Result, len(units))
	for i := range units {
		results[i].Acks, results[i].Err = s.Commit(ctx, units[i])
	}
	return results, nil
}
