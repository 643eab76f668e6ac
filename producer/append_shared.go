package producer

import (
	"context"
	"encoding/base64"
	"encoding/json/jsontext"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strconv"

	"golang.org/x/sync/semaphore"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer/internal/combinetest"
)

// keyedAppendsHeader is in the acknowledgements of a server whose POST /appends takes idempotency keys.
const keyedAppendsHeader = "Oncelog-Keyed-Appends"

const (
	// maxKeyedRequests limits the concurrent requests of [Producer.Append], and so its connections. The client's own
	// transport keeps as many open.
	maxKeyedRequests = 256

	maxSharedRecordBytes = 16 << 10
)

// A keyedAppend is a call of [Producer.Append] with an idempotency key.
type keyedAppend struct {
	topicPartition
	key  string
	data []byte // the binary batch

	// isRoutedByKey is true if the partition follows from the standard hash, so that the server may correct it.
	isRoutedByKey bool

	mayBeStored bool // a shared request may have stored it; only its caller uses this field

	// These fields belong to the [appendSlot].
	ctx    context.Context
	group  *appendGroup
	done   chan struct{}
	result combinedResult // of the shared request; may be read once done is closed
}

func (a *keyedAppend) validateAck(ack *openapi.AppendResponse) error {
	at := a.topicPartition
	if a.isRoutedByKey {
		at.partition = ack.Partition
	}
	return validateAck(ack, at, nil, a.data)
}

// A keyedSender makes the requests of [Producer.Append]. The first attempts of concurrent calls share a request to
// POST /appends. Whatever that does not acknowledge is sent alone, and so gets the error that is its own.
type keyedSender struct {
	p       *Producer
	permits *semaphore.Weighted
	route   appendsRoute

	// The server routes either all items of a request or none, so the two kinds of appends never share one.
	routedSlot, fixedSlot appendSlot

	// mayShare is false with a custom transport or a token function, either of which may depend on the caller's context.
	mayShare bool
}

func newKeyedSender(p *Producer) *keyedSender {
	c := p.client
	_, isTest := c.http.Transport.(combinetest.Transport)
	s := &keyedSender{
		p:       p,
		permits: semaphore.NewWeighted(maxKeyedRequests),
		// Close waits neither for an Append nor for its probe.
		route:    appendsRoute{p: p, isOffered: c.hasKeyedAppends, start: func(probe func()) { go probe() }},
		mayShare: (c.ownsTransport || isTest) && c.tokens.isSameForAllCallers(),
	}
	s.routedSlot.send, s.fixedSlot.send = s.sendTogether, s.sendTogether
	return s
}

func (s *keyedSender) slotFor(a *keyedAppend) *appendSlot {
	if a.isRoutedByKey {
		return &s.routedSlot
	}
	return &s.fixedSlot
}

// send repeats an append as [Producer.retryWrite] does.
func (s *keyedSender) send(ctx context.Context, a *keyedAppend) (ack openapi.AppendResponse, _ error) {
	attempt := s.sendAlone
	if s.mayShare && len(a.data) <= maxSharedRecordBytes {
		attempt = s.shareOrSendAlone
	}

	err := s.p.retryWrite(ctx, func(ctx context.Context) (err error) {
		ack, err = attempt(ctx, a)
		attempt = s.sendAlone
		return err
	})
	if e := asError(err); e != nil && a.mayBeStored {
		e.Outcome = openapi.Unknown
	}
	return ack, err
}

// shareOrSendAlone makes the first attempt of an append.
//
//nolint:contextcheck // leaving the slot starts the request of other callers
func (s *keyedSender) shareOrSendAlone(ctx context.Context, a *keyedAppend) (openapi.AppendResponse, error) {
	if slot := s.slotFor(a); slot.takeIfFree(a) {
		defer slot.leave(a)
		return s.sendAlone(ctx, a)
	}
	if s.route.checkUsable() {
		return s.share(ctx, a)
	}

	// A burst of appends on a new producer waits here, until the first responses have shown that they can share.
	if err := s.acquirePermit(ctx, a); err != nil {
		return openapi.AppendResponse{}, err
	}
	if s.route.checkUsable() {
		s.permits.Release(1)
		return s.share(ctx, a)
	}
	return s.sendWithPermit(ctx, a)
}

// share waits for the next group, and for the result of its request.
//
//nolint:contextcheck // leaving the slot starts the request of other callers
func (s *keyedSender) share(ctx context.Context, a *keyedAppend) (openapi.AppendResponse, error) {
	a.result.sendAlone = true // stays if the group has no other append

	slot := s.slotFor(a)
	if done := slot.join(ctx, a); done != nil {
		select {
		case <-done:
		case <-ctx.Done():
			a.mayBeStored = slot.leave(a)
			return openapi.AppendResponse{}, a.newInterruptedError(ctx)
		}
	}
	defer slot.leave(a)

	switch result := &a.result; {
	case result.sendAlone:
		a.mayBeStored = result.outcomeUnknown
		return s.sendAlone(ctx, a)
	case result.err != nil:
		return openapi.AppendResponse{}, result.err
	}
	return a.result.ack, nil
}

func (s *keyedSender) sendAlone(ctx context.Context, a *keyedAppend) (openapi.AppendResponse, error) {
	if err := s.acquirePermit(ctx, a); err != nil {
		return openapi.AppendResponse{}, err
	}
	return s.sendWithPermit(ctx, a)
}

func (s *keyedSender) acquirePermit(ctx context.Context, a *keyedAppend) error {
	if s.permits.Acquire(ctx, 1) != nil {
		return a.newInterruptedError(ctx)
	}
	return nil
}

// sendWithPermit sends an append on its partition's route, and releases the permit that the caller has acquired.
func (s *keyedSender) sendWithPermit(ctx context.Context, a *keyedAppend) (openapi.AppendResponse, error) {
	defer s.permits.Release(1)
	return s.p.client.appendKeyed(ctx, a, s.p.fence)
}

// newInterruptedError returns the error of an attempt whose context has ended before it had a request of its own.
func (a *keyedAppend) newInterruptedError(ctx context.Context) *Error {
	r := apiRequest{method: http.MethodPost, path: partitionPath(a.topic, a.partition, "batches")}
	e := r.annotateRequestError(ctx, Error{Code: CodeCanceled, Err: ctx.Err()})
	e.Outcome = openapi.NotApplied
	return e
}

// sendTogether makes one request for all the appends, and gives each its result.
func (s *keyedSender) sendTogether(ctx context.Context, appends []*keyedAppend) {
	if s.permits.Acquire(ctx, 1) != nil {
		return
	}
	acks, err := s.p.client.appendShared(ctx, appends, s.p.fence)
	s.permits.Release(1)

	switch {
	case ctx.Err() != nil: // all callers have left
	case err == nil:
		s.route.noteRequestResult(nil)
		setAcks(appends, acks)
	default:
		if isAboutTheRoute(err) {
			s.route.noteRequestResult(err)
		}
		setResultsFromError(appends, err)
	}
}

// isAboutTheRoute reports whether the next shared request would probably fail too, while appends that go alone might
// not. One refused item, or a server that is busy, is no reason to stop sharing.
func isAboutTheRoute(e *Error) bool {
	if !e.FromServer {
		return true
	}

	isItem := func(m openapi.MemberError) bool { return path.Dir(m.Pointer) == "/appends" }
	return !callsForBackoff(e) && (e.Problem == nil || !slices.ContainsFunc(e.Problem.Errors, isItem))
}

func setAcks(appends []*keyedAppend, acks []openapi.AppendResponse) {
	for i, a := range appends {
		a.result = combinedResult{ack: acks[i]}
	}
}

// setResultsFromError gives each append what the error of their request means for it.
func setResultsFromError(appends []*keyedAppend, e *Error) {
	// A proxy's 413 is about the whole request. The server's may be about one item, while the others are stored.
	if classify(e) == batchTooLarge && !e.FromServer {
		e.Outcome = openapi.NotApplied
	}

	var unrefused []*keyedAppend
	for i, a := range appends {
		a.result = resultOfFailedRequest(e, i)
		if !provesNotApplied(e, i) {
			unrefused = append(unrefused, a)
		}
	}

	// An acknowledgement does not name its key, so it can be matched only if no item has an unknown outcome.
	if e.Problem != nil && validateSharedAcks(unrefused, e.Problem.Acks) == nil {
		setAcks(unrefused, e.Problem.Acks)
	}
}

// appendShared sends a request to POST /appends, and returns a valid acknowledgement for each append, or an error.
func (c *Client) appendShared(
	ctx context.Context, appends []*keyedAppend, fence *nameFence,
) ([]openapi.AppendResponse, *Error) {
	r := c.newAppendsRequest(encodeKeyedItems(appends))
	fence.addTo(&r)
	if appends[0].isRoutedByKey {
		r.header.Set("Prefer", r.header.Get("Prefer")+", "+preferPartitionByKey)
	}

	out := openapi.AppendsResponse{Appends: make([]openapi.AppendResponse, 0, len(appends))}
	r.validate = func() error { return validateSharedAcks(appends, out.Appends) }

	err := c.doThrottledUpload(ctx, r, &out)
	return out.Appends, asError(err)
}

func validateSharedAcks(appends []*keyedAppend, acks []openapi.AppendResponse) error {
	if len(acks) != len(appends) {
		return fmt.Errorf("it acknowledges %d batches instead of %d", len(acks), len(appends))
	}

	for i, a := range appends {
		if err := a.validateAck(&acks[i]); err != nil {
			return err
		}
	}
	return nil
}

// itemBytes estimates the size of a's item in a shared request.
func (a *keyedAppend) itemBytes() int {
	const fixedBytes = 72 // enough for the names and the partition
	return fixedBytes + len(a.topic) + len(a.key) + base64.StdEncoding.EncodedLen(len(a.data))
}

// encodeKeyedItems returns the body of a shared request.
func encodeKeyedItems(appends []*keyedAppend) []byte {
	size := len(combinedBodyStart) + len(combinedBodyEnd)
	for _, a := range appends {
		size += a.itemBytes()
	}

	body := append(make([]byte, 0, size), combinedBodyStart...)
	for _, a := range appends {
		// Quoting fails only for invalid UTF-8. No key has any, and the server knows no topic that has.
		body, _ = jsontext.AppendQuote(append(body, `{"topic":`...), a.topic)
		body, _ = jsontext.AppendQuote(append(body, `,"idempotencyKey":`...), a.key)
		body = strconv.AppendInt(append(body, `,"partition":`...), int64(a.partition), 10)
		body = base64.StdEncoding.AppendEncode(append(body, `,"batchBase64":"`...), a.data)
		body = append(body, `"},`...)
	}
	return append(body[:len(body)-len(",")], combinedBodyEnd...)
}
