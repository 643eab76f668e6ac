package bolt_test

import (
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
)

// TestAppendsBesideLists checks that appends do not wait until many producers in many partitions are listed.
func TestAppendsBesideLists(t *testing.T) {
	const partitions = 100
	r := newRig(t, bolt.Options{})
	if _, err := r.CreateTopic(ctx, "t", partitions, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}

	pids := make([]int64, 500)
	for i := range pids {
		pids[i] = r.newPID()
	}

	for n := range partitions {
		r.appendFromEach(store.Partition{Topic: "t", Number: n}, pids, 0)
	}

	for range 100 { // because something else may slow down an append
		listed := make(chan time.Duration, 1)
		go func() {
			start := time.Now()
			all, err := r.Producers(ctx, "", -1, len(pids))
			if err != nil || len(all) != len(pids) || all[0].Partitions != partitions {
				t.Errorf("got %d producers, %v; want %d, each in %d partitions", len(all), err, len(pids), partitions)
			}
			listed <- time.Since(start)
		}()

		slowest, list := time.Duration(0), time.Duration(0)
		for list == 0 {
			start := time.Now()
			r.mustAppend(store.Append{Partition: store.Partition{Topic: "t"}, Batch: storetest.Texts("x")})
			slowest = max(slowest, time.Since(start))
			select {
			case list = <-listed:
			default:
			}
		}
		if slowest < list/2 {
			return
		}
	}
	t.Error("in every attempt an append took at least half as long as the list, want it not to wait")
}

// TestListingProducersReadsOnlyOnePage checks that the first page of producers is listed without reading those of every
// partition. Otherwise listing all of them, page by page, takes minutes.
func TestListingProducersReadsOnlyOnePage(t *testing.T) {
	const partitions, each, page = 50, 20, 10
	r := newRig(t, bolt.Options{})
	if _, err := r.CreateTopic(ctx, "t", partitions, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}

	for n := range partitions {
		pids := make([]int64, each)
		for i := range pids {
			pids[i] = r.newPID()
		}
		r.appendFromEach(store.Partition{Topic: "t", Number: n}, pids, 0)
	}

	allocations := testing.AllocsPerRun(10, func() {
		if all, err := r.Producers(ctx, "", -1, page); err != nil || len(all) != page {
			t.Errorf("got %d producers, %v; want %d", len(all), err, page)
		}
	})

	t.Logf("%.0f allocations", allocations)
	if allocations > partitions*page/2 {
		t.Errorf("a page took %.0f allocations, want at most %d", allocations, partitions*page/2)
	}
}
