package stack_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/stack"
	"github.com/oncelog/oncelog/store/storetest"
)

// gateway makes an engine look like that of a Kafka gateway.
type gateway struct{ store.Engine }

func (gateway) ClusterID() string { return "cluster" }

func (gateway) OffsetAt(context.Context, store.Partition, time.Time) (int64, error) { return 0, nil }

func TestOrderOfDecorators(t *testing.T) {
	for name, c := range map[string]struct {
		engine store.Engine
		want   []string
	}{
		"local": {
			memory.Open(memory.Options{}),
			[]string{"*observe.Engine", "*observe.expiryObserver", "*reorder.Engine", "*repeat.Engine"},
		},
		"gateway": {gateway{memory.Open(memory.Options{})}, []string{"*observe.Engine", "*reorder.Engine"}},
	} {
		var got []string
		for e := stack.New(c.engine, stack.Options{}); e != c.engine; e = e.(interface{ Unwrap() store.Engine }).Unwrap() {
			got = append(got, fmt.Sprintf("%T", e))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v from the outside in, want %v", name, got, c.want)
		}
	}
}

func TestReorderWait(t *testing.T) {
	for option, want := range map[time.Duration]time.Duration{0: 100 * time.Millisecond, -1: 0, time.Second: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			leaveGap(t, stack.Options{ReorderWait: option})
			if got := time.Since(start); got != want {
				t.Errorf("with ReorderWait %v, the batch waited for %v, want %v", option, got, want)
			}
		})
	}
}

func TestGapsAreSavedInDir(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		leaveGap(t, stack.Options{Dir: dir})
		if _, err := os.Stat(filepath.Join(dir, "gaps.json")); err != nil {
			t.Errorf("got %v, want a file with the gap", err)
		}
	})
}

// leaveGap sends a producer's second batch without the first to a new engine, and closes the engine.
func leaveGap(t *testing.T, o stack.Options) {
	t.Helper()
	inner := memory.Open(memory.Options{})
	if _, err := inner.CreateTopic(t.Context(), "t", 1, store.DefaultConfig()); err != nil {
		t.Fatal(err)
	}
	id, err := inner.InitProducer(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}

	engine := stack.New(inner, o)
	_, err = engine.Commit(t.Context(), store.Unit{Appends: []store.Append{{
		Partition: store.Partition{Topic: "t"},
		Producer:  &store.ProducerSeq{ID: id.ID, BaseSeq: 1},
		Batch:     storetest.Texts("second"),
	}}})
	if store.CodeOf(err) != store.CodeOutOfOrderSequence {
		t.Errorf("got %v, want %s", err, store.CodeOutOfOrderSequence)
	}

	if err := engine.Close(); err != nil {
		t.Error(err)
	}
}
