// Package paging reads the server's paginated lists to their end.
package paging

import "github.com/oncelog/oncelog/producer"

// All fetches every page of a paginated list, and returns all items. fetch returns the items of one page and
// the token of the next, which is nil or empty after the last page.
func All[T any](fetch func(producer.Page) ([]T, *string, error)) ([]T, error) {
	const pageSize = 1000
	page := producer.Page{Limit: pageSize}
	var all []T
	for {
		items, next, err := fetch(page)
		if err != nil {
			return nil, err
		}
		all = append(all, items...)
		if next == nil || *next == "" {
			return all, nil
		}
		page.Token = *next
	}
}
