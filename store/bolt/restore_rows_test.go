package bolt

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/oncelog/oncelog/store/bolt/internal/row"
	"github.com/oncelog/oncelog/store/bolt/internal/rowtest"
)

// A zeroed key in the middle of a page makes lookups miss the intact rows before it.
func TestEditRowsKeepsRowsThatALookupMisses(t *testing.T) {
	t.Parallel()
	const topics = 200
	intact := rowtest.Open(t)
	var rows []row.Row
	for n := range topics {
		name := fmt.Sprintf("topic-%03d", n)
		rows = append(rows, row.Row{Bucket: row.InTopics, Key: []byte(name), Value: []byte(`{"id":"kept"}`)})
	}
	rowtest.Update(t, intact, func(tx *bbolt.Tx) error { return row.Put(tx, rows) })

	content, err := os.ReadFile(intact.Path())
	if err != nil {
		t.Fatal(err)
	}
	for n := 10; n < 30; n++ {
		content = bytes.ReplaceAll(content, rows[n].Key, make([]byte, len(rows[n].Key)))
	}
	path := filepath.Join(t.TempDir(), fileName)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	damaged, err := bbolt.Open(path, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer damaged.Close()

	rowtest.Update(t, damaged, func(tx *bbolt.Tx) error {
		if row.InTopics.Of(tx).Get(rows[0].Key) != nil {
			t.Error("the lookup finds the first topic, want damage that misleads it")
		}
		return editRows(tx, row.InTopics, func(name []byte, topic *topicRow) error {
			if topic.ID != "kept" {
				t.Errorf("%s has the ID %q, want its stored one", name, topic.ID)
			}
			return nil
		})
	})
}
