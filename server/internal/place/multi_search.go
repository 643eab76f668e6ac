package place

import (
	"bytes"
	"net/http"
	"sync"

	"github.com/go-json-experiment/json/jsontext"
)

// multiFieldSearcher extracts several JSON or form fields in one pass over a body. With one pass per field, a
// few kilobytes of compressed body that expand to millions of tiny values could keep a core busy for many
// seconds.
type multiFieldSearcher struct {
	reusableDecoder
	targets    []searchTarget  // one per selector, in the order the selectors were given
	inBody     []*searchTarget // the targets that select a body field, not a header or digest
	inJSON     []*searchTarget // the targets that the current search looks up by JSON pointer
	unresolved int             // number of targets in inJSON that have no result yet
	form       map[string][]string
	done       <-chan struct{} // closing this channel cancels the search; may be nil
}

// searchTarget is a selector for one field, with the result of the most recent search for that field.
type searchTarget struct {
	Place
	path []jsonPointerToken

	name     string // name of the form field, if inForm is true
	inForm   bool
	resolved bool // the current search has set the final value and err
	value    jsontext.Value
	err      error
}

// jsonPointerToken is one segment of a JSON pointer, interpreted both as an object's field name and as an array
// index. index is -1 if the segment is not a valid index.
type jsonPointerToken struct {
	name  string
	index int
}

// newSearcherIfMultipleFields returns a single-pass searcher if at least two of the selectors refer to body
// fields, and nil otherwise.
func newSearcherIfMultipleFields(places []Place) *multiFieldSearcher {
	if len(places) < 2 {
		return nil
	}
	if s := newMultiFieldSearcher(places); len(s.inBody) >= 2 {
		return s
	}
	return nil
}

func newMultiFieldSearcher(places []Place) *multiFieldSearcher {
	s := &multiFieldSearcher{targets: make([]searchTarget, len(places))}
	for i, p := range places {
		if p.Kind == Header || p.IsDigest() {
			continue
		}
		s.targets[i].Place, s.inBody = p, append(s.inBody, &s.targets[i])
		if p.Kind != Form {
			for token := range jsontext.Pointer(p.Name).Tokens() {
				s.targets[i].path = append(s.targets[i].path, jsonPointerToken{token, parseArrayIndex(token)})
			}
		}
	}
	return s
}

// Set is a list of selectors for body fields, which are all evaluated in one pass over a body. It is safe for
// concurrent use after the last call to Add.
type Set struct {
	places    []Place
	searchers sync.Pool // reuses *multiFieldSearcher values between calls
}

// Add appends a selector, which must have the kind [Body]. Selectors are numbered from 0 in the order they are
// added.
func (s *Set) Add(p Place) { s.places = append(s.places, p) }

// All reports whether every selector in the set finds a value in body, and accept returns true for each. accept
// receives the selector's index and the value as [Place.Text] would return it. If done is closed, the search
// stops early and the result is meaningless.
func (s *Set) All(done <-chan struct{}, h http.Header, body []byte, accept func(number int, text []byte) bool) bool {
	searcher, _ := s.searchers.Get().(*multiFieldSearcher)
	if searcher == nil {
		searcher = newMultiFieldSearcher(s.places)
	}
	defer s.searchers.Put(searcher)
	defer searcher.releaseBody()
	searcher.done = done
	searcher.search(h, body)
	for i := range searcher.targets {
		if text, _, err := searcher.resultAt(i); err != nil || !accept(i, text) {
			return false
		}
	}
	return true
}

// releaseBody drops all references to the last body searched. Otherwise a pooled searcher would keep a whole
// page of records in memory.
func (s *multiFieldSearcher) releaseBody() {
	s.source, s.form, s.done = bytes.Buffer{}, nil, nil
	s.decoder.Reset(&s.source, Lenient)
	for _, target := range s.inBody {
		target.value = nil
	}
}

// search evaluates all selectors against body, which is a request body or a single record. Use resultAt to get
// the results.
func (s *multiFieldSearcher) search(h http.Header, body []byte) {
	var names []string
	s.inJSON = s.inJSON[:0]
	for _, target := range s.inBody {
		target.resolved, target.value, target.err = false, nil, nil
		if target.name, target.inForm = target.formFieldName(body); target.inForm {
			names = append(names, target.name)
		} else {
			s.inJSON = append(s.inJSON, target)
		}
	}
	if len(names) > 0 {
		s.form = readFormFields(s.done, h, body, names...)
	}
	if s.unresolved = len(s.inJSON); s.unresolved == 0 {
		return
	}
	text := trimLeadingBOMAndSpace(body)
	s.source = *bytes.NewBuffer(text)
	s.decoder.Reset(&s.source, Lenient)
	if err := s.walkJSONValue(text, s.inJSON, 0); err != nil {
		s.resolveTargets(s.inJSON, nil, err)
	}
}

// resultAt returns the value and JSON kind that the last search found for the i-th selector, just as
// [Place.findValue] would.
func (s *multiFieldSearcher) resultAt(i int) ([]byte, jsontext.Kind, error) {
	target := &s.targets[i]
	if target.inForm {
		return target.requireSingleValue(s.form[target.name])
	}
	return target.decodeJSONScalar(target.value, target.err)
}

// resolveTargets stores value and err as the search result of each target that has no result yet.
func (s *multiFieldSearcher) resolveTargets(targets []*searchTarget, value jsontext.Value, err error) {
	for _, target := range targets {
		if !target.resolved {
			target.resolved, target.value, target.err = true, value, err
			s.unresolved--
		}
	}
}

// walkJSONValue reads the decoder's next value and recursively finds the targets inside it. The first depth
// segments of each target's JSON pointer lead to this value. The walk stops once every target of the search has
// a result, so like [batch.ValueAt] it ignores invalid JSON after that point.
func (s *multiFieldSearcher) walkJSONValue(text []byte, targets []*searchTarget, depth int) error {
	dec := &s.decoder
	here, deeper := splitTargets(targets, func(target *searchTarget) bool { return len(target.path) == depth })
	kind := dec.PeekKind()
	if len(deeper) == 0 || kind != '{' && kind != '[' {
		s.resolveTargets(deeper, nil, nil)
		v, err := dec.ReadValue()
		if err == nil {
			end := int(dec.InputOffset())
			s.resolveTargets(here, text[end-len(v):end:end], nil)
		}
		return err
	}
	// An object or array can never be used as a key, so only its opening bracket is stored, to identify its
	// kind.
	s.resolveTargets(here, jsontext.Value{byte(kind)}, nil)
	_, err := dec.ReadToken()
	for i := 0; err == nil && s.unresolved > 0 && !isClosed(s.done); i++ {
		if k := dec.PeekKind(); k == '}' || k == ']' {
			s.resolveTargets(deeper, nil, nil)
			_, err = dec.ReadToken()
			break
		}
		var name []byte
		if kind == '{' {
			if name, err = dec.ReadValue(); err != nil {
				break
			}
			name, _ = unquoteJSONString(name)
		}
		// Matching targets are removed from deeper, so if a field name occurs twice in an object, the first
		// occurrence wins.
		var inside []*searchTarget
		inside, deeper = splitTargets(deeper, func(target *searchTarget) bool {
			return kind == '{' && target.path[depth].name == string(name) || kind == '[' && target.path[depth].index == i
		})
		if len(inside) > 0 {
			err = s.walkJSONValue(text, inside, depth+1)
		} else {
			_, err = dec.ReadValue()
		}
	}
	return err
}

func isClosed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// splitTargets reorders targets so that those which match come first, and returns both groups.
func splitTargets(targets []*searchTarget, matches func(*searchTarget) bool) (yes, no []*searchTarget) {
	n := 0
	for i, target := range targets {
		if matches(target) {
			targets[n], targets[i] = target, targets[n]
			n++
		}
	}
	return targets[:n], targets[n:]
}
