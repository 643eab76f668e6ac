package codec

// EndID is both the name and the ID of the final server-sent event that a reader of a closed topic receives.
const EndID = "end"

// EndEvent writes the final server-sent event for a closed topic. The event carries the cursor after the last
// record.
func (w *Writer) EndEvent() {
	w.buf = append(w.buf, "event: "+EndID+"\nid: "+EndID+"\ndata: {\"cursor\":\""...)
	w.buf = append(w.eventCursor.appendEncoded(w.buf), "\"}\n\n"...)
	w.ended = true
}

// Ended reports whether EndEvent has been called.
func (w *Writer) Ended() bool { return w.ended }

// formatJSONFieldIfTrue returns `,"name":true` if set is true, and "" otherwise.
func formatJSONFieldIfTrue(name string, set bool) string {
	if !set {
		return ""
	}
	return `,"` + name + `":true`
}
