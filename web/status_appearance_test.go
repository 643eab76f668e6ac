package web_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// A contrast theme removes all backgrounds, which would leave nothing of the picture of segments.
func TestSegmentsAreVisibleInHighContrast(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	p.send(http.MethodPut, "/topics/t", "", http.Header{})
	p.send(http.MethodPost, "/topics/t/records", "1", http.Header{})
	p.send(http.MethodPost, "/snapshots", "", http.Header{})

	_, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "forced-colors", Value: "active"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	p.run(chromedp.Navigate(p.url + "/#/topics/t/0"))
	p.waitFor(`document.querySelector(".snapshot-mark")`)

	pageColor := eval[string](p, `getComputedStyle(document.body).backgroundColor`)
	for _, shape := range []string{".segment", ".snapshot-mark", ".legend-segment::before", ".legend-snapshot::before", ".sign"} {
		element, pseudo, _ := strings.Cut(shape, ":")
		style := fmt.Sprintf(`getComputedStyle(document.querySelector(%q), %q)`, element, pseudo)
		image, color := eval[string](p, style+".backgroundImage"), eval[string](p, style+".backgroundColor")

		isTransparent := strings.HasPrefix(color, "rgba(") && strings.HasSuffix(color, ", 0)")
		if image == "none" && (isTransparent || color == pageColor) {
			t.Errorf("%s has no image and the colour %s, want something that shows on %s", shape, color, pageColor)
		}
	}
}
