package endtoend

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

const snapshotLinks = `[aria-label="snapshots"] tbody a`

func (g *serverProcess) takeSnapshots() {
	g.tb.Helper()
	if _, err := g.client.TakeSnapshots(g.tb.Context(), producer.SnapshotFilter{}); err != nil {
		g.tb.Fatal(err)
	}
}

// TestPageSnapshots takes a snapshot, follows the links to it, and verifies it.
func TestPageSnapshots(t *testing.T) {
	skipPageTestOnKafka(t, "takes no snapshots")
	g := newPageServer(t)
	g.createTopic("orders", 2, openapi.TopicConfig{})
	s := g.newManualProducer("orders", 1)
	for i := range int64(6) {
		s.mustSend(0, 2*i, paidOrderJSON, paidOrderJSON)
	}
	claim, err := g.client.ClaimProducer(t.Context(), "importer")
	must(t, err)
	(&manualProducer{g: g, topic: "orders", partition: 1, pid: claim.PID}).mustSend(*claim.Epoch, 0, paidOrderJSON)

	p := openPage(t, g)
	p.click(`.page-nav [href$="snapshots"]`)
	p.waitForMainText("No snapshots are listed yet.")
	p.waitForMainText("keeps them for recovery without listing them")
	p.clickButton("main", "Take snapshots")
	p.waitForMainText("orders/1 at offset 13")
	p.checkAppearance("snapshots")

	s.mustSend(0, 12, paidOrderJSON) // The snapshot must not show this batch.
	p.click(`[href="#/snapshots/orders/1/13"]`)
	p.waitForMainText("importer")
	p.waitForMainText(fmt.Sprintf("id %d", claim.PID))
	want := []string{"2–3offset 2", "4–5offset 4", "6–7offset 6", "8–9offset 8", "10–11offset 10", "12next"}
	if got := p.texts(".lines > li:first-child .blocks li"); !slices.Equal(got, want) {
		t.Errorf("the batches of the first producer are %q, want %q", got, want)
	}

	p.clickButton("main", "Verify")
	p.waitForText("#verification", "The snapshot matches the log.")
	p.checkAppearance("snapshot")

	// A real server has no wrong snapshot to show, so the response is replaced.
	eval[bool](p, `{ const real = fetch; window.fetch = (url, options) => (url.endsWith("/verify")
		? Promise.resolve(Response.json({ match: false, differences: ["producer 7 is in the log and not in the snapshot"] })) : real(url, options)); true }`)
	p.clickButton("main", "Verify")
	p.waitForText("#verification", "does not match the log:producer 7 is in the log")

	p.allowFailedRequests.Store(true)
	p.visit("#/snapshots/orders/1/5", "Snapshot of orders/1 at offset 5 – oncelog")
	p.waitForMainText("has no snapshot at offset 5")
	p.wantNoClaimOfNoData()
}

// TestPageSnapshotsInPages: the list has only the latest snapshot of each partition, and long lists have pages.
func TestPageSnapshotsInPages(t *testing.T) {
	skipPageTestOnKafka(t, "takes no snapshots")
	g := newPageServer(t)
	g.createTopic("orders", 60, openapi.TopicConfig{})
	g.takeSnapshots()
	senders := make([]*manualProducer, 51)
	for i := range senders {
		senders[i] = g.newManualProducer("orders", 50)
		senders[i].mustSend(0, 0, paidOrderJSON)
	}
	g.takeSnapshots()

	p := openPage(t, g)
	showsRows := func(selector string, n int, first string) {
		t.Helper()
		p.waitUntil(fmt.Sprintf(`document.querySelectorAll(%q).length === %d && document.querySelector(%[1]q).textContent === %[3]q`, selector, n, first))
	}

	p.visit("#/snapshots", "Snapshots – oncelog")
	showsRows(snapshotLinks, 50, "orders/0 at offset 0")
	p.clickButton("main", "Next page")
	showsRows(snapshotLinks, 10, "orders/50 at offset 51")
	p.clickButton("main", "Previous page")
	showsRows(snapshotLinks, 50, "orders/0 at offset 0")

	p.visit("#/snapshots/orders/50/51", "Snapshot of orders/50 at offset 51 – oncelog")
	showsRows(".lines a", 50, "Producer "+senders[0].id())
	p.clickButton("main", "Next page")
	showsRows(".lines a", 1, "Producer "+senders[50].id())
}

// TestPageDrawsSegments: a partition's page draws each segment, and marks each snapshot at its offset.
func TestPageDrawsSegments(t *testing.T) {
	skipPageTestOnKafka(t, "knows no segments")
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{SegmentBytes: new(int64(1024))})
	p := openPage(t, g)
	p.visit("#/topics/orders/0", "orders/0 – oncelog")
	p.waitForText("#replay", "No snapshot is listed yet.")

	s := g.newManualProducer("orders", 0)
	for i := range int64(40) {
		s.mustSend(0, i, paidOrderJSON)
	}
	p.clickButton("main", "Take a snapshot")
	p.waitForText("#replay", "a restart would replay no appends")
	s.mustSend(0, 40, paidOrderJSON, paidOrderJSON)
	p.waitForText("#replay", "2 records were appended after the latest snapshot.")

	state, err := g.client.Partition(t.Context(), "orders", 0)
	must(t, err)
	list, err := g.client.Snapshots(t.Context(), producer.SnapshotFilter{}, producer.Page{})
	must(t, err)
	if got := len(p.texts(".strip .segment")); got != len(state.Segments) || got < 3 {
		t.Fatalf("the strip has %d segments, want all %d, and at least 3", got, len(state.Segments))
	}
	// Each mark's position on the strip, scaled to the 42 offsets of the partition.
	positions := eval[[]float64](p, `{ const strip = document.querySelector(".strip").getBoundingClientRect();
		[...document.querySelectorAll(".snapshot-mark")].map((mark) => mark.getBoundingClientRect()).map((r) => 42 * (r.x + r.width / 2 - strip.x) / strip.width) }`)
	if !slices.EqualFunc(positions, list.Items, func(at float64, s openapi.Snapshot) bool { return int64(at+0.5) == s.Offset }) {
		t.Errorf("the marks are at %.1f, want the offsets of the snapshots %+v", positions, list.Items)
	}
	p.checkAppearance("segments")

	// Once the records before a snapshot are gone, the server has nothing to compare it with.
	second := state.Segments[1].BaseOffset
	_, err = g.client.Trim(t.Context(), "orders", 0, second)
	must(t, err)
	g.takeSnapshots() // its checkpoint deletes the history of the trimmed records
	p.allowFailedRequests.Store(true)
	p.waitForText(".strip-ends", fmt.Sprint("offset ", second))
	p.click(".snapshot-mark")
	p.waitForText("h1", fmt.Sprint("at offset ", second))
	p.clickButton("main", "Verify")
	p.waitForText("#verification", "cannot be verified")
	if got := p.text(`.page-nav [aria-current]`); !strings.Contains(got, "Snapshots") {
		t.Errorf("the current tab is %q, want Snapshots", got)
	}
}
