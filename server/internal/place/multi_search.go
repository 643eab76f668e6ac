package place

import (
	"bytes"
	"net/http"
	"sync"

	"github.com/go-json-experiment/json/jsontext"
)

// multiFieldSearcher finds several places in one pass over a body. With a pass for each, a few kilobytes of compressed body that
// expand to millions of tiny values would keep a core busy for many seconds.
type multiFieldSearcher struct {
	reusableDecoder
	targets    []searchTarget  // by the index of the place
	inBody     []*searchTarget // those that are neither headers nor digests
	inJSON     []*searchTarget // those whose pointer is still being followed
	unresolved int             // how many of those are not settled
	form       map[string][]string
	done       <-chan struct{} // ends a search early; may be nil
}

// searchTarget is one place, and what the last search has found there.
type searchTarget struct {
	Place
	path []jsonPointerToken

	name     string // of its field, if inForm
	inForm   bool
	resolved bool // value and err are final
	value    jsontext.Value
	err      error
}

// jsonPointerToken is a token of a pointer, both as the name of a member and as the index of an element.
type jsonPointerToken struct {
	name  string
	index int
}

// newSearcherIfMultipleFields returns nil unless there are several places to search for.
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

// Set is a list of places in the body, which it finds in one pass. It is safe for concurrent use once all are added.
type Set struct {
	places    []Place
	searchers sync.Pool // of *together
}

// Add adds a place of the kind [Body]. Its number is that of the places before it.
func (s *Set) Add(p Place) { s.places = append(s.places, p) }

// All reports whether a body has a text at every place, and accept takes each of them. The texts are those of [Place.Text].
// When done is closed, it gives up, and its result means nothing.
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

// releaseBody drops what points into the last body, which would keep a whole page of records in memory.
func (s *multiFieldSearcher) releaseBody() {
	s.source, s.form, s.done = bytes.Buffer{}, nil, nil
	s.decoder.Reset(&s.source, Lenient)
	for _, target := range s.inBody {
		target.value = nil
	}
}

// search looks for all places in a body, or in one of its records.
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

// resultAt returns what [Place.find] would for the i-th place, after a search.
func (s *multiFieldSearcher) resultAt(i int) ([]byte, jsontext.Kind, error) {
	target := &s.targets[i]
	if target.inForm {
		return target.requireSingleValue(s.form[target.name])
	}
	return target.decodeJSONScalar(target.value, target.err)
}

// resolveTargets gives a result to those of the targets that have none yet.
func (s *multiFieldSearcher) resolveTargets(targets []*searchTarget, value jsontext.Value, err error) {
	for _, target := range targets {
		if !target.resolved {
			target.resolved, target.value, target.err = true, value, err
			s.unresolved--
		}
	}
}

// walkJSONValue reads the value to which the first depth steps of some targets lead, and settles them. It stops as soon as all
// targets of the search are settled, so like batch.ValueAt it does not mind invalid JSON further on.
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
	s.resolveTargets(here, jsontext.Value{byte(kind)}, nil) // an object or an array is never a key, so its kind is enough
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
		var inside []*searchTarget // of two members with the same name, only the first counts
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
