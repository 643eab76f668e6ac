package web_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// These rows do not count what workers and other readers get, or what fails for them.
func TestChartSaysThatItCountsOnlyPushes(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	p.send(http.MethodPut, "/topics/t", "", http.Header{})
	p.run(chromedp.Navigate(p.url + "/"))
	p.waitFor(`document.querySelector(".lane")`)

	for counter, want := range map[string]string{"delivered": "Pushed records", "failed": "Failed pushes"} {
		if got := eval[string](p, `document.querySelector('.lane:has([data-total="`+counter+`"]) dt').textContent`); got != want {
			t.Errorf("the counter %s has the label %q, want %q", counter, got, want)
		}
	}
}

// Only whole segments are deleted, so a partition can be larger than its limit.
func TestRetentionNamesTheSegmentsAboveItsLimit(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	p.send(http.MethodPut, "/topics/t", `{"retentionBytes":102400}`, http.Header{})
	p.expectFailure("status of 404") // from which the page learns that the topic has no source
	p.run(chromedp.Navigate(p.url + "/#/topics/t"))
	p.waitFor(`document.querySelector("main").textContent.includes("per partition")`)

	const want = "100 KiB per partition, deleted in whole segments"
	if got := eval[string](p, `document.querySelector("main").innerText`); !strings.Contains(got, want) {
		t.Errorf("the page says %q, want %q", got, want)
	}
}
