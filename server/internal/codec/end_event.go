package codec

// EndID is the name and the id of the last event in the stream of a closed topic.
const EndID = "end"

// EndEvent writes the last event of a stream, with the position after its last record.
func (w *Writer) EndEvent() {
	w.buf = append(w.buf, "event: "+EndID+"\nid: "+EndID+"\ndata: {\"cursor\":\""...)
	w.buf = append(w.eventCursor.appendEncoded(w.buf), "\"}\n\n"...)
	w.ended = true
}

// Ended reports whether EndEvent has been called.
func (w *Writer) Ended() bool { return w.ended }

// jsonFieldIfTrue returns a member that follows others in an object and is there only if it is true.
func jsonFieldIfTrue(name string, set bool) string {
	if !set {
		return ""
	}
	return `,"` + name + `":true`
}
