package search

import "bytes"

// Escapes of any kind are undone up to two levels deep: Amazon SNS sends JSON inside a JSON string, and Slack sends
// JSON inside a form. What they carry may be HTML, so entities get a third level.
const (
	anyLevels = 2
	allLevels = 3
)

// levels are the escapings that are undone to get a reading, the outermost first.
type levels struct {
	undone [allLevels]escaping
	count  int
}

// eachReading calls visit with data, and then with what data means after escapes are undone, until visit returns
// false. It leaves out readings that cannot have another match of the text. They are written to an empty buffer,
// which visit may overwrite. The result is that of the last visit.
func (t *Text) eachReading(data, buffer []byte, l levels, visit func([]byte) bool) bool {
	reading := data
	for _, e := range l.undone[:l.count] { // undoing the outer levels again is cheaper than a buffer for each
		before := len(reading)
		if reading = e.undo(buffer, reading); len(reading) == before && e != asForm {
			return true // there was no valid escape
		}
	}
	deeper := t.escapingsIn(reading, l.count)
	if !visit(reading) {
		return false
	}
	for e := asJSON; deeper != 0; e, deeper = e+1, deeper>>1 {
		if deeper&1 == 0 {
			continue
		}
		next := l
		next.undone[l.count], next.count = e, l.count+1
		if !t.eachReading(data, buffer, next, visit) {
			return false
		}
	}
	return true
}

// escapingsIn returns a bit for each escaping that is worth undoing in a reading of the given level.
func (t *Text) escapingsIn(reading []byte, level int) (set uint) {
	if level < allLevels && hasEntityFor(reading, &t.alphabet) {
		set |= 1 << asHTML
	}
	if level >= anyLevels {
		return set
	}
	if bytes.IndexByte(reading, '\\') >= 0 {
		set |= 1 << asJSON
	}
	// A + means a space in a form, and itself in other URLs. Only a text with both characters needs both readings.
	percent, space := bytes.IndexByte(reading, '%') >= 0, t.alphabet.has(' ')
	if space && (percent || bytes.IndexByte(reading, '+') >= 0) {
		set |= 1 << asForm
	}
	if percent && (!space || t.alphabet.has('+')) {
		set |= 1 << asURL
	}
	return set
}
