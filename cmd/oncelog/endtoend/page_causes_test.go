package endtoend

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestPageCountsARefusedBatchAsMissingAfterANewEpoch(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	s := g.newManualProducer("orders", 0)
	s.mustSend(0, 0, paidOrderJSON, paidOrderJSON, paidOrderJSON)
	s.wantRefused(producer.CodeOutOfOrderSequence, 0, 4, slices.Repeat([]string{paidOrderJSON}, 100)...)

	s.mustSend(1, 0, paidOrderJSON)

	p := openPage(t, g)
	p.waitForMainText("sequences 3 to 103 of epoch 0 may be missing.")
}

// wantProducersNeedingAttention waits until the list marks exactly these producers, with and without its filter.
func (p *page) wantProducersNeedingAttention(producers ...*manualProducer) {
	p.tb.Helper()
	p.visit("#/producers", "Producers – oncelog")
	p.waitForText("#sentence", fmt.Sprint(len(producers), " producer"))

	for _, state := range []string{"refused", ""} {
		p.fill("#filter-producer", "nobody")
		p.waitForMainText("There are no producers to show.")
		p.fill("#filter-state", state)
		p.fill("#filter-producer", "")
		for _, s := range producers {
			p.waitForText(`tr:has([href="#/producers/`+s.id()+`"])`, "needs attention")
		}
	}
}

func TestPageListsEveryProducerThatNeedsAttention(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	gap, empty := g.newManualProducer("orders", 0), g.newManualProducer("orders", 0)
	gap.mustSend(0, 0, paidOrderJSON)
	gap.wantRefused(producer.CodeOutOfOrderSequence, 0, 20_000, paidOrderJSON)
	empty.wantRefused(producer.CodeOutOfOrderSequence, 0, 20_000, paidOrderJSON)
	if os.Getenv(pageStoreVariable) == "" { // other servers need not keep their gaps
		g.restart(false)
	}

	overlap := g.newManualProducer("orders", 0)
	overlap.mustSend(0, 0, paidOrderJSON, paidOrderJSON)
	_, err := overlap.send(0, 1, paidOrderJSON, paidOrderJSON)
	if err == nil {
		t.Fatal("an overlapping batch was stored")
	}
	for range 100 { // these fill the list's first page
		g.newManualProducer("orders", 0).mustSend(0, 0, paidOrderJSON)
	}

	p := openPage(t, g)
	p.wantProducersNeedingAttention(gap, empty, overlap)

	got := eval[[]int64](p, `fetch("producers?state=refused").then((r) => r.json()).then((list) => list.items.map((p) => p.pid))`)
	if !slices.Contains(got, gap.pid) || !slices.Contains(got, overlap.pid) || len(got) != 2 {
		t.Errorf("the API lists %v as refused, want %d and %d", got, gap.pid, overlap.pid)
	}
}

func TestPageListsAProducerThatWasRefusedAsExpired(t *testing.T) {
	skipPageTestOnKafka(t, "expires no producers")
	g := newPageServer(t)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	s := g.newManualProducer("orders", 0)
	s.mustSend(0, 0, paidOrderJSON)
	g.oncelog("producers", "expire", s.id(), "--topic", "orders", "--partition", "0")
	s.wantRefused(producer.CodeProducerExpired, 0, 1, paidOrderJSON)

	p := openPage(t, g)
	p.wantProducersNeedingAttention(s)
	p.waitForText(`[data-column="newest"] .tag`, "expired")
}

func TestPageGivesTheCommonestReasonForRefusedWebhooks(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("payments", 1, openapi.TopicConfig{})
	g.putSource("payments", openapi.SourceSettings{Preset: "standard"})
	for i := range 9 {
		age := time.Hour + time.Duration(i)*time.Minute // each refusal names another age
		newHookSender(t, "standard").wantStatus(http.StatusUnauthorized, g.url+"/hooks/payments", "evt", paidOrderJSON, time.Now().Add(-age))
	}
	newHookSender(t, "github").wantStatus(http.StatusUnauthorized, g.url+"/hooks/payments", "evt", paidOrderJSON, time.Now())

	p := openPage(t, g)

	p.waitForText(".urgent", `10 webhooks were refused for topic "payments", 9 of them for this reason:`)
	p.waitForText(".urgent", "in the past")
}

func TestPageGivesTheHeadlineToTheGravestFinding(t *testing.T) {
	g := newPageServer(t, "--push-allow", "127.0.0.1")
	makeDeadLetters(t, g, 1)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	for range 3 {
		g.newManualProducer("orders", 0).wantRefused(producer.CodeOutOfOrderSequence, 0, 20_000, paidOrderJSON)
	}
	p := openPage(t, g)
	p.allowFailedRequests.Store(true)

	for _, body := range []string{"{", "{", "[1]"} {
		eval[int](p, fmt.Sprintf(`fetch("topics/orders/partitions/0/batches",
			{ method: "POST", headers: { "Content-Type": "application/json" }, body: %q }).then((r) => r.status)`, body))
	}

	p.waitForText(".urgent", "The commonest answer (2 of 3) said:")
	p.waitForText(".urgent", "dead letter")
	p.waitForText("#sentence", "3 producers need attention.")
	p.waitForText(".urgent li:first-child", "left a gap")
}
