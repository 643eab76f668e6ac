package endtoend

import (
	"fmt"
	"strings"

	"github.com/chromedp/chromedp"
)

// copyWithButton clicks a button as clickButton does, and returns the text that it gives to the clipboard. It does not
// read the clipboard, which all tabs share.
func (p *page) copyWithButton(within, name string) string {
	p.tb.Helper()
	eval[chromedp.Void](p, `{
		delete window.copied;
		document.oncopy = (e) => {
			window.copied = e.defaultPrevented ? e.clipboardData.getData("text/plain") : e.target.value;
		};
	}`)
	p.clickButton(within, name)
	p.waitUntil(`window.copied !== undefined`)
	return eval[string](p, `copied`)
}

// wantWholeWords fails the test if a line breaks between two letters or digits in the first element that matches
// selector.
func (p *page) wantWholeWords(selector string) {
	p.tb.Helper()
	broken := eval[[]string](p, fmt.Sprintf(`{
		const broken = [];
		const texts = document.createTreeWalker(document.querySelector(%q), NodeFilter.SHOW_TEXT);
		while (texts.nextNode()) {
			for (const { 0: word, index } of texts.currentNode.data.matchAll(/[a-z0-9]+/gi)) {
				const range = new Range();
				range.setStart(texts.currentNode, index);
				range.setEnd(texts.currentNode, index + word.length);
				if (range.getClientRects().length > 1) {
					broken.push(word);
				}
			}
		}
		broken;
	}`, selector))
	if len(broken) > 0 {
		p.tb.Errorf("%s: got line breaks within the words %q, want none", selector, broken)
	}
}

// wantNoMainText fails the test if the visible text of the view contains words.
func (p *page) wantNoMainText(words string) {
	p.tb.Helper()
	if got := eval[string](p, `document.querySelector("main").innerText`); strings.Contains(got, words) {
		p.tb.Errorf("the view shows %q, want it hidden:\n%s", words, got)
	}
}
