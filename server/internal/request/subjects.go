package request

import (
	"fmt"
	"net/http"
	"sync"

	"github.com/oncelog/oncelog/server/access"
)

// maxRequestsPerSubject is how many requests a subject may have in flight while its issuer's connections are scarce.
const maxRequestsPerSubject = 64

// reservedShortRequests is how many short requests a subject may have in flight, however many streams it has. Streams
// need never end, so an append that had to wait for one would be refused until its sender gave up.
const reservedShortRequests = 32

// requestCounts counts a subject's requests in flight.
type requestCounts struct {
	all   int
	short int // those on routes without [Rule.Stream]
}

func (c *requestCounts) add(n int, isStream bool) {
	c.all += n
	if !isStream {
		c.short += n
	}
}

// activeSubjects tracks what each subject of a JWT uses, so that one cannot take the whole share of its issuer. It keeps
// nothing for a subject that has no request in flight.
type activeSubjects struct {
	mu     sync.Mutex
	byName map[string]*subjectUsage
}

type subjectUsage struct {
	requests requestCounts // guarded by activeSubjects.mu
	memory   callerMemoryUsage
}

// begin counts a subject's request and the memory that it will reserve. It returns how many other requests the subject
// has in flight. The caller must call end.
func (s *activeSubjects) begin(x *Exchange, isStream bool) (others requestCounts) {
	s.mu.Lock()
	defer s.mu.Unlock()

	usage := s.byName[x.Caller.Name]
	if usage == nil {
		usage = new(subjectUsage)
		s.byName[x.Caller.Name] = usage
	}

	x.body.memory.subjectUsage.Store(&usage.memory.bodies)
	x.responseMemory.subjectUsage.Store(&usage.memory.responses)
	others = usage.requests
	usage.requests.add(1, isStream)
	return others
}

func (s *activeSubjects) end(x *Exchange, isStream bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	usage := s.byName[x.Caller.Name]
	usage.requests.add(-1, isStream)
	if usage.requests.all == 0 {
		delete(s.byName, x.Caller.Name)
	}
}

// checkRequestsInFlight refuses a subject that is about to use up its issuer's connections. A quota on requests per
// second does not prevent that, because stalled uploads and leaked long polls pile up at any rate. While there are
// plenty of connections, a subject may have any number of streams.
func (x *Exchange) checkRequestsInFlight(r *http.Request, others requestCounts, isStream bool) error {
	// HTTP/2 requests share connections, so a subject with a single connection would be refused its second one.
	if r.ProtoMajor > 1 {
		return nil
	}

	fitsReserve := !isStream && others.short < reservedShortRequests
	if fitsReserve || others.all < maxRequestsPerSubject || !x.Meter.LimitsRequests() {
		return nil
	}

	conn, ok := x.underlyingConn().(interface{ IsScarceFor(caller string) bool })
	if !ok || !conn.IsScarceFor(x.Caller.Group()) {
		return nil
	}
	return &access.Error{
		Code: access.CodeRateLimited,
		Detail: fmt.Sprintf("the caller already has %d requests in flight, and may have %d while connections are scarce",
			others.all, maxRequestsPerSubject),
		RetryAfter: 1,
	}
}
