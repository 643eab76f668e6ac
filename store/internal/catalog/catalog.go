// Package catalog searches and counts topics by listing them all. It serves the engines that have no index of their
// topics' names.
package catalog

import (
	"context"
	"strings"

	"github.com/oncelog/oncelog/store"
)

// forEachTopic calls visit, in name order, for each topic whose name is greater than after. It stops when visit
// returns false.
func forEachTopic(ctx context.Context, topics store.Topics, after string, visit func(*store.Topic) bool) error {
	const pageSize = 4096
	for {
		page, err := topics.Topics(ctx, after, pageSize)
		if err != nil {
			return err
		}

		for i := range page {
			if !visit(&page[i]) {
				return nil
			}
		}

		if len(page) < pageSize {
			return nil
		}
		after = page[len(page)-1].Name
	}
}

// SearchTopics implements [store.Topics.SearchTopics].
func SearchTopics(
	ctx context.Context, topics store.Topics, match func(name string) bool, after string, limit int,
) (found []store.Topic, err error) {
	err = forEachTopic(ctx, topics, after, func(t *store.Topic) bool {
		if len(found) < limit && match(t.Name) {
			found = append(found, *t)
		}
		return len(found) < limit
	})
	return found, err
}

// CountPartitions implements [store.Topics.CountPartitions].
func CountPartitions(ctx context.Context, topics store.Topics, prefix string) (n int, err error) {
	err = forEachTopic(ctx, topics, "", func(t *store.Topic) bool {
		if strings.HasPrefix(t.Name, prefix) {
			n += t.Partitions
		}
		return true
	})
	return n, err
}

// ConsumedTopics implements [store.Topics.ConsumedTopics]. It returns all topics.
func ConsumedTopics(ctx context.Context, topics store.Topics) (names []string, err error) {
	err = forEachTopic(ctx, topics, "", func(t *store.Topic) bool {
		names = append(names, t.Name)
		return true
	})
	return names, err
}
