package place

import (
	"bytes"
	"encoding/json/jsontext"
	"net/http"
	"sync"
)

// multiFieldSearcher extracts several JSON or form fields in one pass over a body. With one pass per field, a
// few kilobytes of compressed body that expand to millions of tiny values could keep a core busy for many
// seconds.
type multiFieldSearcher struct {
	reusableDecoder
	lookups    []fieldLookup  // one per requested field, in the order the fields were given
	inBody     []*fieldLookup // the lookups for fields of the body, as opposed to HTTP headers or the body's hash
	inJSON     []*fieldLookup // the lookups for JSON fields of the current body, as opposed to form fields
	unresolved int            // number of JSON fields that the search is still looking for
	form       map[string][]string
	done       <-chan struct{} // closing this channel cancels the search; may be nil
}

// A fieldLookup names one field to find in a request body, such as "body:/data/id", and holds the value found.
type fieldLookup struct {
	Place
	path []jsonPointerToken

	name     string // name of the form field, if inForm is true
	inForm   bool
	resolved bool // the search for this field has finished, so value and err are final
	value    jsontext.Value
	err      error
}

// jsonPointerToken is one segment of a JSON pointer, interpreted both as an object's field name and as an array
// index. index is -1 if the segment is not a valid index.
type jsonPointerToken struct {
	name  string
	index int
}

// newSearcherIfMultipleFields returns a searcher that finds several JSON or form fields in one pass over a
// body. It returns nil if fewer than two such fields are wanted.
func newSearcherIfMultipleFields(selectors []Place) *multiFieldSearcher {
	if len(selectors) < 2 {
		return nil
	}
	if s := newMultiFieldSearcher(selectors); len(s.inBody) >= 2 {
		return s
	}
	return nil
}

func newMultiFieldSearcher(selectors []Place) *multiFieldSearcher {
	s := &multiFieldSearcher{lookups: make([]fieldLookup, len(selectors))}
	for i, p := range selectors {
		if p.Kind == Header || p.IsDigest() {
			continue
		}

		s.lookups[i].Place = p
		s.inBody = append(s.inBody, &s.lookups[i])
		if p.Kind != Form {
			for token := range jsontext.Pointer(p.Name).Tokens() {
				s.lookups[i].path = append(s.lookups[i].path, jsonPointerToken{token, parseArrayIndex(token)})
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

// All reports whether body contains every field in the set, and accept returns true for each. accept receives
// the field's index and its value as unquoted text. If done is closed, the search stops early and the result is
// meaningless.
func (s *Set) All(done <-chan struct{}, h http.Header, body []byte, accept func(number int, text []byte) bool) bool {
	searcher, _ := s.searchers.Get().(*multiFieldSearcher)
	if searcher == nil {
		searcher = newMultiFieldSearcher(s.places)
	}
	defer s.searchers.Put(searcher)
	defer searcher.dropBodyReferences()

	searcher.done = done
	searcher.search(h, body)
	for i := range searcher.lookups {
		if text, _, err := searcher.resultAt(i); err != nil || !accept(i, text) {
			return false
		}
	}
	return true
}

// dropBodyReferences drops all references to the last body searched. Otherwise a pooled searcher would keep a whole
// page of records in memory.
func (s *multiFieldSearcher) dropBodyReferences() {
	s.source, s.form, s.done = bytes.Buffer{}, nil, nil
	s.decoder.Reset(&s.source, Lenient)
	for _, lookup := range s.inBody {
		lookup.value = nil
	}
}

// search finds all requested JSON or form fields in body, which is a request body or a single record. Use
// resultAt to get their values.
func (s *multiFieldSearcher) search(h http.Header, body []byte) {
	var names []string
	s.inJSON = s.inJSON[:0]
	for _, lookup := range s.inBody {
		lookup.resolved, lookup.value, lookup.err = false, nil, nil
		if lookup.name, lookup.inForm = lookup.formFieldName(body); lookup.inForm {
			names = append(names, lookup.name)
		} else {
			s.inJSON = append(s.inJSON, lookup)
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
		s.setLookupResults(s.inJSON, nil, err)
	}
}

// resultAt returns the value and JSON kind that the last search found for the i-th requested field.
func (s *multiFieldSearcher) resultAt(i int) ([]byte, jsontext.Kind, error) {
	lookup := &s.lookups[i]
	if lookup.inForm {
		return lookup.requireSingleValue(s.form[lookup.name])
	}
	return lookup.decodeJSONScalar(lookup.value, lookup.err)
}

// setLookupResults stores value and err as the result of each field lookup that has no result yet.
func (s *multiFieldSearcher) setLookupResults(lookups []*fieldLookup, value jsontext.Value, err error) {
	for _, lookup := range lookups {
		if !lookup.resolved {
			lookup.resolved, lookup.value, lookup.err = true, value, err
			s.unresolved--
		}
	}
}

// walkJSONValue reads the next JSON value, at the given nesting depth, and recursively searches it for the
// fields in lookups. The walk stops once all requested fields have a result, so like [batch.ValueAt] it ignores
// invalid JSON after that point.
func (s *multiFieldSearcher) walkJSONValue(text []byte, lookups []*fieldLookup, depth int) error {
	dec := &s.decoder
	here, deeper := splitLookupsBy(lookups, func(lookup *fieldLookup) bool { return len(lookup.path) == depth })
	kind := dec.PeekKind()
	if len(deeper) == 0 || kind != '{' && kind != '[' {
		s.setLookupResults(deeper, nil, nil)
		v, err := dec.ReadValue()
		if err != nil {
			return err
		}

		end := int(dec.InputOffset())
		s.setLookupResults(here, text[end-len(v):end:end], nil)
		return nil
	}

	// If the requested JSON field is an object or array, store only its opening bracket. Only scalars are
	// usable, and the bracket is enough to report the wrong type.
	s.setLookupResults(here, jsontext.Value{byte(kind)}, nil)
	_, err := dec.ReadToken()
	for i := 0; err == nil && s.unresolved > 0 && !isCancelled(s.done); i++ {
		if k := dec.PeekKind(); k == '}' || k == ']' {
			s.setLookupResults(deeper, nil, nil)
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

		// Pick out the JSON pointers whose next segment is this field name or array index. They are not tried
		// again, so if an object repeats a field name, the first occurrence wins.
		var inside []*fieldLookup
		inside, deeper = splitLookupsBy(deeper, func(lookup *fieldLookup) bool {
			return kind == '{' && lookup.path[depth].name == string(name) ||
				kind == '[' && lookup.path[depth].index == i
		})
		if len(inside) > 0 {
			err = s.walkJSONValue(text, inside, depth+1)
		} else {
			_, err = dec.ReadValue()
		}
	}
	return err
}

func isCancelled(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// splitLookupsBy splits the slice in place into the elements for which matches returns true, and the rest.
func splitLookupsBy(lookups []*fieldLookup, matches func(*fieldLookup) bool) (yes, no []*fieldLookup) {
	n := 0
	for i, lookup := range lookups {
		if matches(lookup) {
			lookups[n], lookups[i] = lookup, lookups[n]
			n++
		}
	}
	return lookups[:n], lookups[n:]
}
