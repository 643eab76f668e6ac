package row_test

import (
	"maps"
	"testing"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
)

// The retry of a failed checkpoint must write its rows too, without undoing what has changed since.
func TestNewerChangesWin(t *testing.T) {
	t.Parallel()
	db := rowtest.Open(t)
	var saved, failed, newer row.Changes
	saved.Set(row.InNames, []byte("deleted"), []byte("saved"))
	rowtest.Update(t, db, saved.Write)
	for _, key := range []string{"deleted", "changed", "untouched"} {
		failed.Set(row.InNames, []byte(key), []byte("old"))
	}
	newer.Set(row.InNames, []byte("deleted"), nil)
	newer.Set(row.InNames, []byte("changed"), []byte("new"))
	wantBytes := failed.Bytes() + newer.Bytes()

	newer.MergeOlder(&failed)
	rowtest.Update(t, db, newer.Write)

	got := map[string]string{}
	rowtest.Load(t, db, row.InNames, func(k, v []byte) error { got[string(k)] = string(v); return nil })
	if want := map[string]string{"changed": "new", "untouched": "old"}; !maps.Equal(got, want) {
		t.Errorf("the file has %v, want %v", got, want)
	}
	if newer.Bytes() != wantBytes {
		t.Errorf("the merged changes count as %d bytes, want %d", newer.Bytes(), wantBytes)
	}
}
