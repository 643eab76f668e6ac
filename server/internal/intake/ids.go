package intake

import (
	"errors"
	"net/http"
	"slices"
	"strconv"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
)

// This file finds idempotency keys. The code calls them ids, to tell them from record keys.

// HeaderKey returns the idempotency key in the header Idempotency-Key; nil: none.
func HeaderKey(h http.Header) (*store.Key, error) {
	v := h[codec.HeaderIdempotencyKey]
	switch len(v) {
	case 0:
		return nil, nil //nolint:nilnil // most requests have none
	case 1:
		return ParseKey(codec.HeaderIdempotencyKey, place.Unquote(v[0]))
	}
	return nil, problem.Malformed(codec.HeaderIdempotencyKey, "is given more than once")
}

// ParseKey checks an idempotency key, which may be any text. at is where it was found.
func ParseKey(at, text string) (*store.Key, error) {
	switch {
	case text == "":
		return nil, problem.Malformed(at, "is empty")
	case len(text) > store.MaxKey:
		return nil, problem.Malformed(at, "must be at most "+strconv.Itoa(store.MaxKey)+" bytes")
	}
	return &store.Key{Text: text}, nil
}

// findIDs finds the idempotency key of each record, or the one of the request.
func (d *draft) findIDs() (err error) {
	switch {
	case d.each:
		return d.findIDOfEach()
	case len(d.IdempotencyKeyFrom) > 0:
		return d.findIDOfRequest(d.IdempotencyKeyFrom, d.OtherIDFrom)
	}
	if d.id, err = HeaderKey(d.req.Header); d.id != nil {
		d.id.AtLeast = d.KeepKeys
	}
	return err
}

// findIDOfRequest finds the request's one idempotency key, with its parts at some places, or else at one of the others.
func (d *draft) findIDOfRequest(places, others []place.Place) error {
	finder, err := place.NewKeyFinder(places, d.req.Header, d.req.Body)
	if err != nil {
		return err
	}
	text, err := finder.Key(d.req.Body)
	switch e, unusable := errors.AsType[*place.Error](err); {
	case err == nil:
		d.digested = places[0].IsDigest()
	case !unusable:
		return err
	case len(others) > 0:
		return d.findIDOfRequest(others[:1], others[1:])
	case d.MissingKey.Store:
		text, d.substituted = finder.Substitute(0), slices.Repeat([]bool{true}, len(d.values))
	case d.NoIDDetail != "":
		return store.Errorf(problem.CodeMalformed, "%s: %v; %s", d.NoIDDetail, e, d.MissingKey.WayOut)
	default:
		detail := e.Cause + "; it is the idempotency key (idempotencyKeyFrom=" + problem.Shorten(e.Place.String()) + ")"
		return advise(problem.Malformed(e.Place.Name, detail), d.MissingKey.WayOut)
	}
	// The payload is not compared, because such senders may change it between two attempts.
	d.id = &store.Key{Text: text, AnyPayload: true, AtLeast: d.KeepKeys}
	return nil
}

func (d *draft) findIDOfEach() error {
	finder, err := place.NewKeyFinder(d.IdempotencyKeyFrom, d.req.Header, d.req.Body)
	if err != nil {
		return err
	}
	d.ids, d.substituted, d.digested = make([]string, len(d.values)), make([]bool, len(d.values)), d.IdempotencyKeyFrom[0].IsDigest()
	for i := range d.ids {
		if text := d.json(i); text != nil {
			if d.ids[i], err = finder.Key(text); err == nil {
				continue
			}
			e, unusable := errors.AsType[*place.Error](err)
			if !unusable {
				return err
			}
			if !d.MissingKey.Store {
				return advise(d.fault(i, "has no idempotency key: "+explain(e)), d.MissingKey.WayOut)
			}
		}
		d.ids[i], d.substituted[i] = finder.Substitute(i), true
	}
	return nil
}

// explain says why a place has no usable text.
func explain(e *place.Error) string { return problem.Shorten(e.Place.String()) + " " + e.Cause }

// idOf returns the idempotency key of the i-th record; "": none.
func (d *draft) idOf(i int) string {
	switch {
	case d.each:
		return d.ids[i]
	case d.id != nil:
		return d.id.Text
	}
	return ""
}

// senderWroteID reports whether the idempotency key of the i-th record is a text that the sender has chosen.
func (d *draft) senderWroteID(i int) bool {
	return !d.digested && (d.substituted == nil || !d.substituted[i])
}
