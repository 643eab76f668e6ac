package endtoend

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// wantHealthCheck waits until GET /findings?check=true has a status.
func (p *page) wantHealthCheck(status int) {
	p.tb.Helper()
	eventually(p.tb, func() error {
		got := eval[int](p, `fetch("findings?check=true").then((r) => r.status)`)
		return errorUnless(got == status, "the health check gets %d, want %d", got, status)
	})
}

func TestPageNamesTheBatchesThatWereRefusedBehindATooLargeOne(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{MaxBatchBytes: new(int64(16 << 10))})
	s, large := g.newManualProducer("orders", 0), strconv.Quote(incompressibleText(1, 40_000))
	s.mustSend(0, 0, paidOrderJSON, paidOrderJSON, paidOrderJSON)
	_, err := s.send(0, 3, large)
	wantErrorCode(t, err, producer.CodeTooLarge)
	for seq := int64(4); seq <= 7; seq++ {
		s.wantRefused(producer.CodeOutOfOrderSequence, 0, seq, paidOrderJSON)
	}

	g.oncelog("topic", "update", "orders", "--max-batch-bytes", "1MiB")
	eventually(t, func() error { // a broker gets the new limit a moment later
		_, err := s.send(0, 3, large)
		return err
	})

	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.waitForText(".urgent", "sequences 4 to 7 are missing.")
	p.wantHealthCheck(http.StatusServiceUnavailable)

	p.visit("#/producers/"+s.id(), "Producer "+s.id()+" – oncelog")
	p.waitForText(".sequences .gap-sentence", "sequences 4 to 7 are missing.")
	p.waitForText(".blocks .refused", "4–7")
	p.checkAppearance("producer-owes")

	s.mustSend(0, 4, paidOrderJSON, paidOrderJSON, paidOrderJSON, paidOrderJSON)
	p.wantHealthCheck(http.StatusOK)
	p.waitForText(".blocks .next", "8")
}

func TestPageShowsEveryBatchThatAProducerOwes(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	s := g.newManualProducer("orders", 0)
	s.mustSend(0, 0, paidOrderJSON)
	for _, seq := range []int64{6, 2, 3} {
		s.wantRefused(producer.CodeOutOfOrderSequence, 0, seq, paidOrderJSON)
	}

	p := openPage(t, g)
	p.visit("#/producers/"+s.id(), "Producer "+s.id()+" – oncelog")

	p.waitForText(".blocks", "refused")
	got, want := p.texts(".blocks li:not(.stored)"), []string{"1missing", "2–3refused", "4–5missing", "6refused"}
	if !slices.Equal(got, want) {
		t.Errorf("the page shows the sequences %q, want %q", got, want)
	}
}

func TestPageCannotTellWhetherANewEpochHasTheRefusedRecords(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	s := g.newManualProducer("orders", 0)
	s.mustSend(0, 0, paidOrderJSON)
	s.wantRefused(producer.CodeOutOfOrderSequence, 0, 2, paidOrderJSON, paidOrderJSON)
	s.mustSend(0, 1, paidOrderJSON)

	s.mustSend(1, 0, paidOrderJSON)

	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.waitForText("#sentence", "Ready, but records may be missing.")
	p.waitForText(`[aria-label="Recent events"]`, "the refused records of sequences 2 to 3 may be missing.")
	p.wantHealthCheck(http.StatusOK)
	p.checkAppearance("new-epoch")
}

func TestPageSaysThatAProducerWithAGapHasExpired(t *testing.T) {
	skipPageTestOnKafka(t, "expires no producers")
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	s := g.newManualProducer("orders", 0)
	s.mustSend(0, 0, paidOrderJSON)
	s.wantRefused(producer.CodeOutOfOrderSequence, 0, 20_000, paidOrderJSON)
	g.oncelog("producers", "expire", s.id(), "--topic", "orders", "--partition", "0")

	p := openPage(t, g)
	p.visit("#/producers", "Producers – oncelog")
	p.waitForText(`[data-column="newest"] .tag`, "expired")
	p.wantNoMainText("nothing stored")

	p.visit("#/producers/"+s.id(), "Producer "+s.id()+" – oncelog")
	p.waitForText(`[data-fact="Expires"]`, "has expired")
}

func TestPageFindsProducersByPartOfAnID(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	stored, refused := g.newManualProducer("orders", 0), g.newManualProducer("orders", 0)
	stored.mustSend(0, 0, paidOrderJSON)
	refused.wantRefused(producer.CodeOutOfOrderSequence, 0, 20_000, paidOrderJSON)
	p := openPage(t, g)
	p.visit("#/producers", "Producers – oncelog")

	for _, s := range []*manualProducer{stored, refused} {
		p.fill("#filter-producer", "nobody")
		p.waitForMainText("There are no producers to show.")

		p.fill("#filter-producer", s.id()[len(s.id())/2:])
		p.waitUntil(`document.querySelector('tbody a[href="#/producers/` + s.id() + `"]')`)
	}
}

// leaveGapAndStartNewEpoch has a producer of the topic orders skip sequences from 3 on, and then follow the finding's advice.
func leaveGapAndStartNewEpoch(g *serverProcess) *manualProducer {
	g.createTopic("orders", 1, openapi.TopicConfig{})
	s := g.newManualProducer("orders", 0)
	s.mustSend(0, 0, `0`, `1`, `2`)
	s.wantRefused(producer.CodeOutOfOrderSequence, 0, 20_000, `3`) // a small gap would raise its finding only after a while
	s.mustSend(1, 0, `3`)
	return s
}

func TestPageSaysHowToEndTheAlarmOfAnEarlierEpoch(t *testing.T) {
	g := newPageServer(t)
	s := leaveGapAndStartNewEpoch(g)

	p := openPage(t, g)
	p.allowFailedRequests.Store(true)
	p.waitForText(".urgent", "sequences 3 to 20,000 of epoch 0 may be missing.")
	p.waitForText(".urgent", "has gone on under epoch 1, so the server cannot tell")
	p.wantHealthCheck(http.StatusServiceUnavailable)
	if isPageOnKafka() {
		p.wantNoMainText("producers expire") // a gateway expires no producers
		return
	}

	command := strings.Fields(p.copyWithButton(".urgent", "Copy"))
	g.oncelog(command[1:slices.Index(command, "--url")]...)
	p.wantHealthCheck(http.StatusOK)

	s.mustSend(2, 0, `4`)
	p.waitUntil(`document.querySelector('[aria-label="Recent events"]').textContent.includes("was ended on request")`)
	p.wantHealthCheck(http.StatusOK)
}

func TestPageShowsTheGapsOfTwoEpochs(t *testing.T) {
	g := newPageServer(t)
	s := leaveGapAndStartNewEpoch(g)
	s.wantRefused(producer.CodeOutOfOrderSequence, 1, 30_000, `4`)
	gaps := []string{"sequences 3 to 20,000 of epoch 0 may be missing.", "sequences 1 to 29,999 are missing."}

	p := openPage(t, g)
	for _, gap := range gaps {
		p.waitForText(".urgent", gap)
	}
	p.waitForText("#sentence", "1 producer needs attention.")
	eval[chromedp.Void](p, `document.querySelectorAll(".urgent details").forEach((d) => { d.open = true })`)
	p.saveScreenshot("two-gaps")

	p.visit("#/producers/"+s.id(), "Producer "+s.id()+" – oncelog")
	for _, gap := range gaps {
		p.waitForText(".gap-sentence", gap)
	}
}

// claimImporter claims the name importer, and returns its producer for the topic orders, with the new epoch.
func claimImporter(t *testing.T, g *serverProcess) (s *manualProducer, epoch int64) {
	t.Helper()
	claim, err := g.client.ClaimProducer(t.Context(), "importer")
	must(t, err)
	return &manualProducer{g: g, topic: "orders", pid: claim.PID}, *claim.Epoch
}

func TestPageCallsNoStoredSequenceOfANamedProducerMissing(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	s, epoch := claimImporter(t, g)
	s.mustSend(epoch, 0, `0`, `1`)
	_, err := s.send(epoch, 4, `4`)
	wantErrorCode(t, err, producer.CodeOutOfOrderSequence)
	s, epoch = claimImporter(t, g)
	s.mustSend(epoch, 2, `2`, `3`)

	p := openPage(t, g)
	p.waitForText(".urgent", "sequence 4 is missing.")
	p.waitForText(".urgent", "has stored sequences 2 to 3 under a new epoch")
	p.checkAppearance("named-gap")

	s.mustSend(epoch, 4, `4`)
	p.waitForMainText("The gap is now closed.")
}

func TestPageCountsTheOpenGapsAfterARestart(t *testing.T) {
	skipPageTestUnlessStandalone(t)
	g := newPageServer(t)
	withState := leaveGapAndStartNewEpoch(g)
	withState.wantRefused(producer.CodeOutOfOrderSequence, 1, 30_000, `4`)
	g.createTopic("refunds", 2, openapi.TopicConfig{})
	withoutState := g.newManualProducer("refunds", 0)
	for withoutState.partition = range 2 {
		withoutState.wantRefused(producer.CodeOutOfOrderSequence, 0, 20_000, `0`)
	}
	g.restart(false)

	p := openPage(t, g)
	for _, s := range []*manualProducer{withState, withoutState} {
		p.visit("#/producers", "Producers – oncelog")
		p.waitForText(`tr:has([href="#/producers/`+s.id()+`"]) [data-column="outOfOrder"]`, "2")

		p.visit("#/producers/"+s.id(), "Producer "+s.id()+" – oncelog")
		p.waitForText(`[data-fact="Gaps"]`, "2")
	}
	p.checkAppearance("gaps-after-restart")
}
