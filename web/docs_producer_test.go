package web_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// allocateProducer gets a producer ID with the page's form, and returns it.
func (p *docsPage) allocateProducer() string {
	p.tb.Helper()
	response := p.tryOut("allocateProducer")
	pid := regexp.MustCompile(`"pid": (\d+)`).FindStringSubmatch(response.Body)
	if pid == nil {
		p.tb.Fatalf("got %s, want a producer ID", response.Body)
	}
	return pid[1]
}

func TestDocsKeepTheirTopicAndProducerID(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	p.send(http.MethodPost, "/producers", "", http.Header{})
	p.open()
	p.tryOut("putTopic")
	p.allocateProducer()
	first := p.tryOut("appendBatch")

	p.open()
	if again := p.tryOut("appendBatch"); !strings.Contains(again.Body, `"duplicate": true`) {
		t.Errorf("the append got\n%s\nand after a reload\n%s\nwant a duplicate", first.Body, again.Body)
	}
}

func TestDocsPutANewProducerIDIntoOpenForms(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	p.open()
	p.tryOut("putTopic")
	click := func(operation, selector string) {
		element := `document.querySelector('.opblock[id$="-` + operation + `"] ` + selector + `')`
		p.waitFor(element)
		eval[chromedp.Void](p, element+".click()")
	}

	p.open()
	for _, operation := range []string{"appendBatch", "describeProducer", "allocateProducer"} {
		click(operation, ".opblock-summary-control")
		click(operation, ".try-out__btn")
	}
	const body, path = `#operations-records-appendBatch textarea`, `#operations-producers-describeProducer input`
	p.run(chromedp.SendKeys(chromedp.CSS(body), " "))

	pid := ""
	for range 2 {
		click("allocateProducer", ".execute")
		p.waitFor(`(sessionStorage.getItem("oncelog.docs.pid") ?? "") !== "` + pid + `"`)
		pid = eval[string](p, `sessionStorage.getItem("oncelog.docs.pid")`)

		p.waitFor(`document.querySelector("#producer").textContent.includes("` + pid + `")`)
		p.waitFor(`document.querySelector("` + body + `")?.value.includes('"pid":` + pid + `,')`)
		p.waitFor(`document.querySelector("` + path + `")?.value === "` + pid + `"`)
	}

	click("appendBatch", ".execute")
	const response = `document.querySelector("#operations-records-appendBatch .live-responses-table")`
	p.waitFor(response)
	if got := eval[string](p, response+".textContent"); !strings.Contains(got, `"duplicate": false`) {
		t.Errorf("the open form got %s, want its batch stored", got)
	}
}
