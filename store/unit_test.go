package store_test

import (
	"fmt"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/offsets"
)

// Engines store hashes of this text. If it changed, they would refuse the retry of a transaction after an upgrade.
func TestTextOfPositionsIsPinned(t *testing.T) {
	c := store.PositionCommit{
		Partition: store.Partition{Topic: "orders", Number: 2}, Consumer: "billing", NextOffset: 11, Generation: 7,
	}
	withDone := c
	withDone.Done = offsets.Of(offsets.Range{First: 12, Last: 14}, offsets.Range{First: 20, Last: 20})
	const want = "[{{orders 2} billing 11 7 false} {{orders 2} billing 11 7 false 12-14,20}]"
	if got := fmt.Sprint([]store.PositionCommit{c, withDone}); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
