package endtoend

import (
	"fmt"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
)

// centerOf waits for an element, scrolls to it, and returns where its center is in the window.
func (p *page) centerOf(selector string) (x, y float64) {
	p.tb.Helper()
	p.waitUntil(fmt.Sprintf(`document.querySelector(%q).checkVisibility()`, selector))
	center := eval[[2]float64](p, fmt.Sprintf(`{
		const element = document.querySelector(%q);
		element.scrollIntoView({ block: "nearest" });
		const { x, y, width, height } = element.getBoundingClientRect();
		[x + width / 2, y + height / 2];
	}`, selector))
	return center[0], center[1]
}

// clickSecondTime sends what a browser gets for the second click of a double click.
func (p *page) clickSecondTime(selector string) {
	p.tb.Helper()
	x, y := p.centerOf(selector)
	p.do(chromedp.MouseClickXY(x, y, chromedp.ClickCount(2)))
}

// pointAt moves the mouse to an element, and waits until it is there.
func (p *page) pointAt(selector string) {
	p.tb.Helper()
	eventually(p.tb, func() error { // content that has just loaded may move the element away from the mouse
		x, y := p.centerOf(selector)
		p.do(chromedp.MouseEvent(input.DispatchMouseEventTypeMouseMoved, x, y))
		isThere := eval[bool](p, fmt.Sprintf(`document.querySelector(%q).matches(":hover")`, selector))
		return errorUnless(isThere, "the mouse is not on %s", selector)
	})
}

// tap touches an element with a finger.
func (p *page) tap(selector string) {
	p.tb.Helper()
	x, y := p.centerOf(selector)
	p.tapAt(x, y, time.Now())
}

// tapAt touches a point of the window. The page's events have the given time, however slow the machine is.
func (p *page) tapAt(x, y float64, at time.Time) {
	p.tb.Helper()
	for _, event := range []input.DispatchTouchEventParams{
		{Type: input.DispatchTouchEventTypeTouchStart, TouchPoints: []*input.TouchPoint{{X: x, Y: y}}},
		{Type: input.DispatchTouchEventTypeTouchEnd, TouchPoints: []*input.TouchPoint{}},
	} {
		event.Timestamp = input.TimeSinceEpoch(float64(at.UnixMilli()) / 1000)
		if _, err := chromedp.Call(p.ctx, input.DispatchTouchEvent, event); err != nil {
			p.tb.Fatal(err)
		}
	}
}

// fill sets the value of a field as typing would, but leaves the pointer and the focus where they are.
func (p *page) fill(selector, value string) {
	p.tb.Helper()
	p.waitUntil(fmt.Sprintf(`document.querySelector(%q)`, selector))
	eval[bool](p, fmt.Sprintf(`{
		const field = document.querySelector(%q);
		field.value = %q;
		field.dispatchEvent(new Event("input", { bubbles: true }));
	}`, selector, value))
}

// recordWrites collects the method and the path of the page's further requests other than GET in window.writes.
func (p *page) recordWrites() {
	p.tb.Helper()
	eval[chromedp.Void](p, `{
		window.writes = [];
		const real = fetch;
		window.fetch = (url, options) => {
			if ((options.method ?? "GET") !== "GET") writes.push(options.method + " " + new URL(url).pathname.split("/").pop());
			return real(url, options);
		};
	}`)
}

// wantWrites expects the requests since recordWrites, separated by commas, with the last part of each path.
func (p *page) wantWrites(want string) {
	p.tb.Helper()
	if got := eval[string](p, `writes.join(", ")`); got != want {
		p.tb.Errorf("the page has sent %q, want %q", got, want)
	}
}
