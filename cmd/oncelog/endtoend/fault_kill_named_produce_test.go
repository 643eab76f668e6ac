package endtoend

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"log"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

const importPartitions = 3

// goImporter is a program that imports lines of the form KEY,VALUE. Its arguments are a URL, a topic and a name.
func goImporter() {
	ctx := context.Background()
	p, err := producer.New(os.Args[1],
		producer.WithName(os.Args[3]), producer.WithResume(), producer.WithBatchBytes(1<<10))
	if err != nil {
		log.Fatal(err)
	}

	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		key, value, _ := bytes.Cut(lines.Bytes(), []byte(","))
		p.Send(ctx, producer.Record{Topic: os.Args[2], Key: key, Value: value})
	}
	if err := errors.Join(lines.Err(), p.Close(ctx)); err != nil {
		log.Fatal(err)
	}
}

// An importCommand returns the command line of a program that resumes an import.
type importCommand func(url, topic, name string) []string

var importCommands = map[string]importCommand{
	"go": func(url, topic, name string) []string { return []string{"go-importer", url, topic, name} },
	"produce": func(url, topic, name string) []string {
		return []string{"oncelog", "produce", topic, "--url", url, "--name", name, "-k", ",", "--batch-bytes", "1KiB"}
	},
}

func TestNamedProduceThroughKills(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	for name, command := range importCommands {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newServerProcess(t)
			g.createTopic("t", importPartitions, openapi.TopicConfig{})
			importThroughKills(t, g, "t", command)
			g.oncelog("verify", "t") // the sequence continues across epochs
		})
	}
}

func TestKafkaNamedProduceThroughKills(t *testing.T) {
	t.Parallel()
	for name, command := range importCommands {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k, topic := testCluster(t), "killed-"+name
			g := k.startGateway()
			k.createTopics(g, importPartitions, topic)
			importThroughKills(t, g, topic, command)
		})
	}
}

// importThroughKills imports a growing input. As soon as a run has stored something, it kills the importer, the server
// or both. An importer that stays alive must finish.
func importThroughKills(t *testing.T, g *serverProcess, topic string, command importCommand) {
	t.Helper()
	name, text := "job-"+rand.Text(), ""
	args := command(g.url, topic, name)
	for round, kills := range []struct{ importer, server bool }{
		{importer: true}, {importer: true, server: true}, {server: true}, {importer: true}, {},
	} {
		text = numberedLines("k%d,%d", 3000*(round+1))
		before := storedUnderName(t, g, name)
		importer := exec.CommandContext(t.Context(), args[0], args[1:]...)
		importer.Stderr = t.Output()
		in, err := importer.StdinPipe()
		must(t, err)
		must(t, importer.Start())
		_, err = io.WriteString(in, text)
		must(t, err)
		waitUntil(t, 2*time.Minute, "lines are stored", func() bool { return storedUnderName(t, g, name) > before })

		if kills.importer {
			must(t, importer.Process.Kill())
		}
		if kills.server {
			g.restart(true)
		}
		must(t, in.Close())
		if err := importer.Wait(); err != nil && !kills.importer {
			t.Fatalf("round %d: the importer ended with %v, want success", round, err)
		}
	}
	expectImported(t, g, topic, text)

	changed := exec.CommandContext(t.Context(), args[0], args[1:]...)
	changed.Stdin = strings.NewReader(strings.Replace(text, "k0,0", "k0,7", 1))
	if out, err := changed.CombinedOutput(); err == nil || !bytes.Contains(out, []byte("differ")) {
		t.Errorf("import with a changed first line = %v, want an error with \"differ\": %s", err, out)
	}
}

// storedUnderName returns how many records a named producer has stored, or 0 if the server cannot tell.
func storedUnderName(t *testing.T, g *serverProcess, name string) (count int64) {
	t.Helper()
	p, _ := g.client.Producer(t.Context(), name)
	for i := range p.Partitions {
		count += p.Partitions[i].LastSeq + 1
	}
	return count
}

// expectImported checks that each line's value is stored once, in order, in the partition of its key.
func expectImported(t *testing.T, g *serverProcess, topic, text string) {
	t.Helper()
	var want [importPartitions]strings.Builder
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(line, ",")
		want[batch.KeyPartition([]byte(key), importPartitions)].WriteString(value)
	}

	for n := range importPartitions {
		// Kafka shows a transaction's records only some time after it has acknowledged the commit.
		eventually(t, func() error {
			got := g.oncelog("consume", topic, "--partition", strconv.Itoa(n))
			return errorUnless(got == want[n].String(), "partition %d differs: got %d bytes, want %d",
				n, len(got), want[n].Len())
		})
	}
}
