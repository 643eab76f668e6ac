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

// TestReadErrorOfTheDisk makes the disk refuse the page in which a batch lies: a read of it
// says so, and never gives other bytes; all other batches and partitions are read and
// written as ever; and when the disk gives the page again so does the server.
func TestReadErrorOfTheDisk(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const batches, bad = 12, 2
	g, fs := newServerOnFaultyDisk(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	for n := range batches {
		appendText(t, g, "t", illValue(n))
	}
	p := newProbe(t, g, "probe", 1)
	p.mustSend(t)
	g.stop()
	file, err := os.ReadFile(filepath.Join(fs.Below, "data", "oncelog.db"))
	if err != nil {
		t.Fatal(err)
	}

	at := bytes.LastIndex(file, illExcerpt(bad, 190_000)) // in a page that holds nothing else
	if at < 0 {
		t.Fatal("the batch is not in the file")
	}

	fs.Inject(faultfs.Fault{Kind: faultfs.Read, Path: "data/oncelog.db", From: int64(at), To: int64(at) + 1, Errno: syscall.EIO})
	g.start()
	read := func(offset int) error {
		list, err := g.client.Records(t.Context(), "t", 0, producer.Read{Offset: strconv.Itoa(offset), Limit: 1})
		if err == nil && (len(list.Records) != 1 || *list.Records[0].ValueText != illValue(offset)) {
			t.Errorf("what is read at %d is not what was stored", offset)
		}
		return err
	}

	for n := range batches {
		err := read(n)
		e, ok := errors.AsType[*producer.Error](err)
		switch {
		case n != bad && err != nil:
			t.Errorf("batch %d: %v", n, err)
		case n == bad && (!ok || e.Code != producer.CodeStorageFailed || e.Status != http.StatusServiceUnavailable):
			t.Errorf("the batch that the disk does not give: %v", err)
		}
	}

	p.mustSend(t)
	p.wantAllStored(t, 0)
	appendText(t, g, "t", illValue(batches))
	fs.Inject()

	for n := range batches + 1 {
		if err := read(n); err != nil {
			t.Errorf("batch %d when the disk is well: %v", n, err)
		}
	}
}
