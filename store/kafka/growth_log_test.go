package kafka

import (
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
)

func TestGrowthLogShowsTheGrowthsBelowATopicsCount(t *testing.T) {
	id := strings.Repeat("a", 32)
	var l growthLog
	apply := func(from int, value string) { l.applyRecord(fmt.Sprintf(growthKeyFormat, id, from), []byte(value)) }
	want := func(partitions int, growths *store.Growths) {
		t.Helper()
		if got := l.endsOf(&store.Topic{ID: id, Partitions: partitions}); fmt.Sprint(got) != fmt.Sprint(growths) {
			t.Errorf("with %d partitions, got %v, want %v", partitions, got, growths)
		}
	}

	apply(2, `{"topic":"t"}`)
	apply(1, `{"topic":"t","ends":[7]}`)
	apply(3, `{"topic":"t","ends":[7]}`) // it has too few ends
	want(1, nil)
	want(2, &store.Growths{{7}})
	want(4, &store.Growths{{7}, {unknownEnd, unknownEnd}})

	apply(1, "")
	apply(2, "")
	if len(l.byTopic) > 0 {
		t.Errorf("the deleted growths have left %v behind", l.byTopic)
	}
}

// A gateway of 0.29 passes the record to its settings, which must not get a new one.
func TestGrowthIsNoSetting(t *testing.T) {
	var l settingsLog
	l.latest = map[string]settingRevision{}

	l.applyRecord(fmt.Sprintf(growthKeyFormat, strings.Repeat("a", 32), 1), []byte(`{"topic":"t","ends":[7]}`), 0)
	l.publishChanges()

	if all, _ := l.table.All(); len(all) > 0 {
		t.Errorf("got the settings %v", all)
	}
}

func FuzzGrowthRecord(f *testing.F) {
	id := strings.Repeat("a", 32)
	f.Add(fmt.Sprintf(growthKeyFormat, id, 2), `{"topic":"t","ends":[1,2]}`)
	f.Add(fmt.Sprintf(growthKeyFormat, id, 0), `{}`)
	f.Fuzz(func(t *testing.T, key, value string) {
		var l growthLog
		l.applyRecord(key, []byte(value))

		growths := l.endsOf(&store.Topic{ID: id, Partitions: 8})
		if wait := growths.WaitOf(7, func(int, int64) bool { return true }); wait.Parent >= 7 {
			t.Errorf("partition 7 waits for %+v", wait)
		}
	})
}
