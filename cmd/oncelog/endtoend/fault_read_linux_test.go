package endtoend

import (
	"bytes"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/faultfs"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestReadErrorOfTheDisk makes reads of one page fail. Reading the batch in that page must return an error, and
// never wrong bytes. Other batches and partitions must keep working, and the batch must be readable again once the
// disk recovers.
func TestReadErrorOfTheDisk(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const batches, bad = 12, 2
	g, fs := newServerOnFaultyDisk(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	for n := range batches {
		appendText(t, g, "t", multiPageValue(n))
	}
	p := newProbe(t, g, "probe", 1)
	p.mustSend(t)
	g.stop()

	file, err := os.ReadFile(filepath.Join(fs.Below, "data", "oncelog.db"))
	if err != nil {
		t.Fatal(err)
	}

	at := bytes.LastIndex(file, multiPageExcerpt(bad, 190_000)) // in a page that holds nothing else
	if at < 0 {
		t.Fatal("the batch is not in the file")
	}

	fs.Inject(faultfs.Fault{Kind: faultfs.Read, Path: "data/oncelog.db", From: int64(at), To: int64(at) + 1, Errno: syscall.EIO})
	g.start()
	read := func(offset int) error {
		list, err := g.client.Records(t.Context(), "t", 0, producer.Read{Offset: strconv.Itoa(offset), Limit: 1})
		if err == nil && (len(list.Records) != 1 || *list.Records[0].ValueText != multiPageValue(offset)) {
			t.Errorf("offset %d: got %d records, want one with the stored value", offset, len(list.Records))
		}
		return err
	}

	for n := range batches {
		err := read(n)
		e, ok := errors.AsType[*producer.Error](err)
		switch {
		case n != bad && err != nil:
			t.Errorf("reading unaffected batch %d: %v", n, err)
		case n == bad && (!ok || e.Code != producer.CodeStorageFailed || e.Status != http.StatusServiceUnavailable):
			t.Errorf("reading the affected batch = %v, want 503 storage-failed", err)
		}
	}

	p.mustSend(t)
	p.wantAllStored(t, 0)
	appendText(t, g, "t", multiPageValue(batches))
	fs.Inject()

	for n := range batches + 1 {
		if err := read(n); err != nil {
			t.Errorf("reading batch %d after the disk has recovered: %v", n, err)
		}
	}
}
