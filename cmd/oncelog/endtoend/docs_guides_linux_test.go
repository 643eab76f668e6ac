package endtoend

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

func TestGuidesToOperationAndBackup(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g, w := newUnstartedServer(t), newWalkthrough(t, "operation")
	g.data = filepath.Join(w.dir, "oncelog-data")
	g.start()
	w.useServer(g)
	w.run("oncelog topic create payments && echo 1 | oncelog produce payments")
	wantWorkerEvents(t, g, "1")
	w.runSection("In a terminal")

	w.page = "backup"
	w.runSection("Make one")
	g.appendTexts("payments", "only in the old store")
	g.stop()
	w.runSection("Restore it")
	w.served.appendTexts("payments", "2")
	w.useServer(w.served)
	w.stubs = map[string]func(){"# Stop the server.": w.served.stop}
	w.runSection("Check the data")

	g.start() // with the configuration from before the restore
	wantPaymentEvents(t, g, "1 2")
	g.stop()
}

func TestMinIOGuideToTheBucket(t *testing.T) {
	w := bucketWalkthrough(newMinIOPrefix(t), "bucket")
	w.runSection("Set it up")
	w.replacements = append(w.replacements, "127.0.0.1:8081", reserveAddress(t))
	w.page = "failover"
	w.runSection("A standby")
}

// The guide's commands get the responses that it shows, even if the server is killed after each one.
func TestProducersGuide(t *testing.T) {
	t.Parallel()
	page := testkit.Pages(t)["producers"]
	r, g := newDocShell(t), newServerProcess(t)
	r.url = g.url
	r.redirectCurl()

	for _, step := range regexp.MustCompile("(?m)^```sh\n[^`]*```\n|^\\$ .*\n.*\n").FindAllString(page, -1) {
		if block := shellBlock.FindStringSubmatch(step); block != nil {
			r.run(block[1])
			r.variables += regexp.MustCompile(`(?m)^pid=.*\n`).FindString(block[1]) // run keeps only constants
			continue
		}
		r.checkTranscript(step)
		g.restart(true)
	}

	if got := strings.Join(strings.Fields(g.oncelog("consume", "scans")), " "); got != `"a" "b" "c" "d"` {
		t.Errorf("the topic has %s, want a, b, c and d", got)
	}

	example := regexp.MustCompile("the key `(\\w+)` with (\\d+) partitions. The result must be (\\d+)").FindStringSubmatch(page)
	if example == nil {
		t.Fatal("the page has no example of a key and its partition, want one")
	}
	g.oncelog("topic", "create", "spread", "--partitions", example[2])
	r.checkTranscript("$ curl 'localhost:8080/topics/spread/records?key=" + example[1] + "' -d 1\n" + `{…"partition":` + example[3] + ",…}")
}
