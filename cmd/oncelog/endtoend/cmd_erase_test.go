package endtoend

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/transfer"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// personalValue returns a value that cannot be compressed, so that it can be found in a pack too.
func personalValue(n int) []byte {
	value := make([]byte, 2000)
	_, _ = rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, n))).Read(value)
	return value
}

// customers returns a batch of the records from one number on. Their keys are c0 to c4 in turn.
func customers(from, count int) []byte {
	var b batch.Builder
	for n := from; n < from+count; n++ {
		b.Add(&batch.Record{
			Key: fmt.Append(nil, "c", n%5), KeyForm: batch.FormText, Value: personalValue(n), Timestamp: batch.NoTimestamp,
		})
	}
	return b.Encode().Bytes
}

func (g *serverProcess) appendCustomers(partition, from, count int) openapi.AppendResponse {
	g.tb.Helper()
	ack, err := g.client.AppendBatch(g.tb.Context(), "t", partition, producer.BatchOptions{IdempotencyKey: fmt.Sprint("from-", from)}, customers(from, count))
	if err != nil {
		g.tb.Fatal(err)
	}
	return ack
}

// recordsOnDisk returns those of some records that are in a file of a directory.
func recordsOnDisk(t *testing.T, dir string, numbers ...int) (found []int) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	var content []byte
	for _, name := range files {
		b, _ := os.ReadFile(name)
		content = append(content, bytes.TrimRight(b, "\x00")...)
	}

	for _, n := range numbers {
		if v := personalValue(n); bytes.Contains(content, v[:16]) || bytes.Contains(content, v[len(v)-16:]) {
			found = append(found, n)
		}
	}
	return found
}

// TestEraseCustomer follows docs/erase.md.
func TestEraseCustomer(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 2, openapi.TopicConfig{})
	g.appendCustomers(0, 0, 10)
	g.appendCustomers(1, 10, 10)
	g.oncelog("topic", "trim", "t", "--partition", "1", "--before", "3") // record 11 stays on the disk with its batch

	for _, flags := range []string{"", "--offset 1", "--key c1 --offset 1 --partition 0", "--key=", "--partition 0 --offset -1"} {
		g.startCommand(append([]string{"topic", "erase", "t"}, strings.Fields(flags)...)...).wait(exitUsage)
	}

	for _, c := range [][2]string{
		{"--key c1 -o json", `{"erased":3}`},
		{"--key c1", "0 records erased"},
		{"--key c2 --partition 1", "1 record erased"},
		{"--partition 0 --offset 9,1,0", "2 records erased"},
	} {
		if output := g.oncelog(append([]string{"topic", "erase", "t"}, strings.Fields(c[0])...)...); strings.TrimSpace(output) != c[1] {
			t.Errorf("%s: got %q, want %q", c[0], output, c[1])
		}
	}

	g.oncelog("tidy")
	if found := recordsOnDisk(t, g.data, 0, 1, 2, 6, 9, 11, 12, 16, 17, 18); fmt.Sprint(found) != "[2 18]" {
		t.Errorf("the data directory has the records %v, want [2 18]", found)
	}
	if ack := g.appendCustomers(0, 0, 10); !ack.Duplicate || len(storedRecords(t, g, "t", 0)) != 6 {
		t.Errorf("a retry got %+v, want a duplicate that leaves 6 records", ack)
	}
	if output := g.oncelog("verify"); !strings.Contains(output, "4 records erased") || !strings.Contains(output, "11 records") {
		t.Errorf("verify printed %q, want 11 records and 4 erased", output)
	}

	g.oncelog("topic", "trim", "t", "--before", "-3")
	if left := storedRecords(t, g, "t", 0); len(left) != 3 {
		t.Errorf("the trim kept %d records, want 3", len(left))
	}
}

// A push skips erased records, including one that is erased while it is being retried and those at the end.
func TestPushSkipsHoles(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--push-allow", "127.0.0.1")
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.appendCustomers(0, 0, 6)
	g.oncelog("topic", "erase", "t", "--partition", "0", "--offset", "0,5")

	refused, delivered := make(chan bool, 1000), make(chan []byte, 1000)
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); bytes.Equal(body, personalValue(2)) {
			refused <- true
			w.WriteHeader(http.StatusInternalServerError)
		} else {
			delivered <- body
		}
	}))
	defer target.Close()

	g.oncelog("push", "set", "t", "c", target.URL, "--secret-file", writeTempFile(t, commandSecret), "--from", "earliest")
	eventually(t, func() error {
		if len(refused) == 0 {
			return errors.New("record 2 has not been sent")
		}
		return nil
	})

	g.oncelog("topic", "erase", "t", "--partition", "0", "--offset", "2")
	eventually(t, func() error {
		c, err := g.client.Consumer(t.Context(), "t", "c")
		if err == nil && c.Lag > 0 {
			err = fmt.Errorf("the lag is %d", c.Lag)
		}
		return err
	})

	for _, n := range []int{1, 3, 4} {
		if len(delivered) == 0 || !bytes.Equal(<-delivered, personalValue(n)) || n == 4 && len(delivered) > 0 {
			t.Fatalf("the deliveries differ at record %d, want exactly 1, 3 and 4", n)
		}
	}
}

// copy counts records, not offsets. If it cannot tell where a killed run ended, it asks instead of guessing.
func TestCopyWithHoles(t *testing.T) {
	t.Parallel()
	from, to := newServerProcess(t), newServerProcess(t)
	from.createTopic("t", 1, openapi.TopicConfig{})
	from.appendCustomers(0, 0, 10)
	from.oncelog("topic", "erase", "t", "--partition", "0", "--offset", "0,4,9")

	if output := to.startCommand("copy", from.url, to.url).wait(exitOK); !strings.Contains(output, "7 records copied") {
		t.Errorf("copy printed %q, want 7 records copied", output)
	}
	expectCopy(t, from, to, "t")

	from.appendCustomers(0, 10, 10)
	from.oncelog("topic", "erase", "t", "--partition", "0", "--offset", "11,12")
	c := transfer.Copier{Source: from.client, Target: to.client}
	work, err := c.Plan(t.Context())
	must(t, err)
	_, err = c.Next(t.Context(), &work[0])
	must(t, err)

	// Undo the commit, as if the run had been killed before it.
	_, err = from.client.CommitPosition(t.Context(), "t", work[0].Consumer, 0,
		openapi.CommitRequest{NextOffset: 10, Rewind: true})
	must(t, err)

	from.oncelog("topic", "trim", "t", "--before", "15")
	if output := to.startCommand("copy", from.url, to.url).wait(exitFailure); !strings.Contains(output, "consumers seek") ||
		len(storedRecords(t, to, "t", 0)) != 15 {
		t.Errorf("copy printed %q, want the advice to seek and still 15 records in the target", output)
	}
}

// TestKillsDuringRounds kills a server at random moments of a tidy pass. No record is lost, no erased record comes
// back, and the next pass finishes the work.
func TestKillsDuringRounds(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{SegmentBytes: new(int64(2 << 20))})
	rnd, erased, next := rand.New(rand.NewPCG(39, 0)), map[int]bool{}, 0

	var gone []int
	took := time.Millisecond
	for kill := range 12 {
		for range 10 {
			g.appendCustomers(0, next, 25)
			next += 25
		}

		request := openapi.EraseRequest{Offsets: []int64{int64(next - 1), rnd.Int64N(int64(next)), rnd.Int64N(int64(next))}}
		if _, err := g.client.Erase(t.Context(), "t", 0, request); err != nil {
			t.Fatal(err)
		}

		for _, offset := range request.Offsets {
			erased[int(offset)], gone = true, append(gone, int(offset))
		}
		client, start, ended := g.client, time.Now(), make(chan error, 1)
		go func() { ended <- client.Tidy(t.Context()) }()
		if kill%4 == 0 { // to learn how long a round takes
			if err := <-ended; err != nil || len(recordsOnDisk(t, g.data, gone...)) > 0 {
				t.Fatalf("tidy: %v; the files have %v", err, recordsOnDisk(t, g.data, gone...))
			}
			took = time.Since(start)
			continue
		}

		time.Sleep(time.Duration(rnd.Int64N(int64(took))) / 2)
		g.kill()
		<-ended
		checkData(t, g.data)
		g.start()
		if ack := g.appendCustomers(0, next-25, 25); !ack.Duplicate {
			t.Fatalf("a retry got %+v, want a duplicate", ack)
		}

		count := 0
		for r, err := range g.client.Read(t.Context(), "t", 0, producer.Read{Limit: 1000}) {
			if count++; err != nil || erased[int(r.Offset)] || !bytes.Equal(r.Value, personalValue(int(r.Offset))) {
				t.Fatalf("after kill %d, got offset %d (%v), want only intact records that were not erased",
					kill, r.Offset, err)
			}
		}
		if count != next-len(erased) {
			t.Fatalf("after kill %d, got %d records, want %d", kill, count, next-len(erased))
		}
	}

	backups := t.TempDir()
	g.oncelog("backup", filepath.Join(backups, "new.db"))
	g.oncelog("tidy")
	if found := append(recordsOnDisk(t, g.data, gone...), recordsOnDisk(t, backups, gone...)...); len(found) > 0 {
		t.Errorf("the files have the erased records %v, want none", found)
	}
}

// The store of each release has the same records after a tidy pass has packed it.
func TestReleasesArePacked(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	archives, _ := filepath.Glob("../../../store/bolt/testdata/*/killed.tar.bz2")
	if len(archives) < 2 {
		t.Fatalf("got the fixtures %v, want at least 2", archives)
	}

	for _, archive := range archives {
		t.Run(filepath.Base(filepath.Dir(archive)), func(t *testing.T) {
			g := openFixture(t, archive, false).server
			for _, name := range []string{"access.json", "access.json.lock"} { // to serve without tokens
				os.Remove(filepath.Join(g.data, name))
			}
			g.flags = append(g.flags, "--insecure")

			g.start()
			before := g.readAllBatches(true)
			g.oncelog("tidy")
			if len(before) == 0 || !bytes.Equal(g.readAllBatches(false), before) {
				t.Error("the records have changed, or there are none")
			}

			var backup bytes.Buffer
			if _, err := g.client.Backup(t.Context(), &backup, nil); err != nil ||
				!bytes.Contains(backup.Bytes(), []byte("P\x28\xb5\x2f\xfd")) {
				t.Errorf("a backup has no pack: %v", err)
			}
			g.oncelog("verify")
		})
	}
}

// readAllBatches returns the batches of all partitions. With roll, it closes their segments, and so their last runs.
func (g *serverProcess) readAllBatches(roll bool) (all []byte) {
	g.tb.Helper()
	ctx := g.tb.Context()
	topics, err := g.client.Topics(ctx, producer.Page{})
	for _, topic := range topics.Items {
		for n := 0; n < topic.Partitions && err == nil; n++ {
			if roll {
				_, err = g.client.Roll(ctx, topic.Name, n)
			}
			for page := (producer.BatchList{HighWatermark: 1}); err == nil && page.NextOffset < page.HighWatermark; {
				page, err = g.client.ReadBatches(ctx, topic.Name, n, producer.Read{Cursor: page.Cursor})
				for _, b := range page.Batches {
					all = append(fmt.Append(all, b.BaseOffset, b.AppendedAt), b.Bytes...)
				}
			}
		}
	}
	if err != nil {
		g.tb.Fatal(err)
	}

	return all
}
