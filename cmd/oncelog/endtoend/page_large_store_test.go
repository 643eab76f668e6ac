package endtoend

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// waitForFirstTexts waits until the first elements that match selector have the given texts.
func (p *page) waitForFirstTexts(selector string, want ...string) {
	p.tb.Helper()
	p.waitUntil(fmt.Sprintf(`[...document.querySelectorAll(%q)].slice(0, %d).map((e) => e.textContent).join() === %q`,
		selector, len(want), strings.Join(want, ",")))
}

// wantNearTheTop fails the test unless an element begins within 1,200 pixels, on a phone and on a desktop.
func (p *page) wantNearTheTop(selector string) {
	p.tb.Helper()
	for _, width := range []int64{390, 1440} {
		p.setViewport(width, 900)
		top := eval[float64](p, fmt.Sprintf(`document.querySelector(%q).getBoundingClientRect().top + scrollY`, selector))
		if top > 1200 {
			p.tb.Errorf("at a width of %d, %s is %.0f pixels down, want at most 1200", width, selector, top)
		}
	}
}

// searchList types a text into the search box of the list with the given name.
func (p *page) searchList(name, text string) {
	p.tb.Helper()
	p.do(chromedp.SendKeys(chromedp.CSS(`[aria-label="Search `+name+`"]`), text))
}

// followAndGoBack clicks a link, waits for a heading, and presses Back.
func (p *page) followAndGoBack(link, heading string) {
	p.tb.Helper()
	p.click(link)
	p.waitForText("h1", heading)
	eval[chromedp.Void](p, `history.back()`)
}

func TestPageOfAWideProducerBeginsWithItsTrouble(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("wide", 256, openapi.TopicConfig{})
	s := g.newManualProducer("wide", 0)
	for s.partition = range 256 {
		s.mustSend(0, 0, "1", "2", "3")
	}
	s.partition = 201
	s.wantRefused(producer.CodeOutOfOrderSequence, 0, 27, "1")

	const partitions = ".sequences a"
	p := openPage(t, g)
	p.visit("#/producers/"+s.id(), "Producer "+s.id()+" – oncelog")
	p.waitForFirstTexts(partitions, "wide/201", "wide/0", "wide/1")
	p.wantNearTheTop(".gap")
	p.checkAppearance("wide-producer")

	p.clickButton("main", "Next page")
	p.waitForFirstTexts(partitions, "wide/19")
	p.followAndGoBack(`[href="#/topics/wide/19"]`, "wide/19")
	p.waitForFirstTexts(partitions, "wide/19")

	// Other refusals push the gap out of the server's short list of refused batches.
	s.partition = 250
	for range 20 {
		s.wantRefused(producer.CodeSequenceReused, 0, 0, "4", "5", "6")
	}
	p.searchList("sequences", "/2")
	p.waitForMainText("left a gap in partition 201")
	p.waitForFirstTexts(partitions, "wide/201", "wide/250", "wide/2", "wide/20")
}

func TestPageOfAWideTopicBeginsWithTotalsAndSettings(t *testing.T) {
	g := newPageServer(t)
	g.createTopic("wide", 1024, openapi.TopicConfig{})
	for _, partition := range []int{0, 1023} { // the API lists these on different pages
		g.newManualProducer("wide", partition).mustSend(0, 0, "1", "2", "3")
	}

	p := openPage(t, g)
	p.visit("#/topics/wide", "wide – oncelog")
	p.waitForFirstTexts(`[data-fact="Records"], [data-fact="Partitions"]`, "6", "1,024")
	p.wantNearTheTop(`[data-fact="Non-idempotent appends"]`)
	p.wantNearTheTop("#records-search")
	p.checkAppearance("wide-topic")
}

func TestPageSearchesManyTopicsAndTheirSnapshots(t *testing.T) {
	skipPageTestOnKafka(t, "takes no snapshots")
	g := newPageServer(t)
	for i := range 300 {
		g.createTopic(fmt.Sprint("tenant-", i), 1, openapi.TopicConfig{})
	}
	g.createTopic("Wide", 256, openapi.TopicConfig{})
	g.takeSnapshots()

	const topics = `[aria-label="topics"] tbody a`
	p := openPage(t, g)
	p.visit("#/topics", "Topics – oncelog")
	p.waitForFirstTexts(topics, "tenant-0", "tenant-1", "tenant-2")
	p.searchList("topics", "-12")
	p.clickButton("thead", "Topic")
	p.waitForFirstTexts(topics, "tenant-129", "tenant-128")
	p.followAndGoBack(`[href="#/topics/tenant-129"]`, "tenant-129")
	p.waitForFirstTexts(topics, "tenant-129", "tenant-128")
	p.do(chromedp.Reload())
	p.waitForFirstTexts(topics, "tenant-129", "tenant-128")
	p.checkAppearance("many-topics")

	p.visit("#/snapshots", "Snapshots – oncelog")
	p.waitForFirstTexts(snapshotLinks, "tenant-0/0 at offset 0", "tenant-1/0 at offset 0", "tenant-2/0 at offset 0")
	p.clickButton("main", "Next page")
	p.waitForFirstTexts(snapshotLinks, "tenant-50/0 at offset 0")

	p.searchList("snapshots", "wide/20")
	// Wait for the final results. Otherwise the list can change during the click, which then hits another row.
	p.waitForFirstTexts(snapshotLinks, "Wide/20 at offset 0", "Wide/200 at offset 0")
	p.followAndGoBack(`[href="#/snapshots/Wide/201/0"]`, "Snapshot of Wide/201")
	p.waitForFirstTexts(snapshotLinks, "Wide/20 at offset 0", "Wide/200 at offset 0")
	p.checkAppearance("many-snapshots")
	p.searchList("snapshots", "x")
	p.waitForMainText("Nothing matches.")
}
