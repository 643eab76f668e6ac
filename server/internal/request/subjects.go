package request

import (
	"fmt"
	"sync"

	"github.com/oncelog/oncelog/server/access"
)

// maxConnectionsPerSubject is how many connections a subject may keep busy while those of its issuer are scarce. Over
// HTTP/1.1, that is its number of requests in flight. Over HTTP/2, many requests share one connection.
const maxConnectionsPerSubject = 64

// reservedShortRequests is how many short requests, such as appends, a subject may have in flight beside its streams.
// Streams can stay open forever, so without this reserve, an append could be refused until its sender gave up.
const reservedShortRequests = 32

// limitedConnection is a connection whose listener limits the number of open connections.
type limitedConnection interface {
	IsScarceFor(caller string) bool
}

// activeSubjects tracks what each subject of a JWT uses, so that one cannot take the whole share of its issuer. It keeps
// nothing for a subject that has no request in flight.
type activeSubjects struct {
	mu     sync.Mutex
	byName map[string]*subjectUsage
}

type subjectUsage struct {
	memory callerMemoryUsage

	// These count the requests in flight, and are guarded by activeSubjects.mu.
	requestsByConnection map[limitedConnection]int
	shortRequests        int
}

// A subjectRequest describes one request in flight.
type subjectRequest struct {
	conn    limitedConnection // nil if the listener has no limit
	isShort bool              // its route does not have [Rule.Stream]
}

func (x *Exchange) asSubjectRequest(rule Rule) subjectRequest {
	conn, _ := x.underlyingConn().(limitedConnection)
	return subjectRequest{conn: conn, isShort: !rule.Stream}
}

// begin counts a subject's request and the memory that it will reserve. It returns an error if the request must be
// refused. The caller must call end in either case.
func (s *activeSubjects) begin(x *Exchange, r subjectRequest) error {
	if isWithinLimit := s.add(x, r); isWithinLimit {
		return nil
	}

	// A quota on requests per second does not protect the issuer's connections, because stalled uploads and leaked long
	// polls pile up at any rate. While there are plenty of connections, a subject may have any number of streams.
	mustRefuse := x.Meter.LimitsRequests() && r.conn != nil && r.conn.IsScarceFor(x.Caller.Group())
	if !mustRefuse {
		return nil
	}
	return &access.Error{
		Code: access.CodeRateLimited,
		Detail: fmt.Sprintf("the caller has too many requests in flight; they may use %d connections while connections are scarce",
			maxConnectionsPerSubject),
		RetryAfter: 1,
	}
}

func (s *activeSubjects) add(x *Exchange, r subjectRequest) (isWithinLimit bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	usage := s.byName[x.Caller.Name]
	if usage == nil {
		usage = &subjectUsage{requestsByConnection: map[limitedConnection]int{}}
		s.byName[x.Caller.Name] = usage
	}

	x.body.memory.subjectUsage.Store(&usage.memory.bodies)
	x.responseMemory.subjectUsage.Store(&usage.memory.responses)
	usage.requestsByConnection[r.conn]++
	if r.isShort {
		usage.shortRequests++
	}

	fitsReserve := r.isShort && usage.shortRequests <= reservedShortRequests
	return fitsReserve || len(usage.requestsByConnection) <= maxConnectionsPerSubject
}

func (s *activeSubjects) end(x *Exchange, r subjectRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()

	usage := s.byName[x.Caller.Name]
	usage.requestsByConnection[r.conn]--
	if r.isShort {
		usage.shortRequests--
	}

	if usage.requestsByConnection[r.conn] == 0 {
		delete(usage.requestsByConnection, r.conn)
	}
	if len(usage.requestsByConnection) == 0 {
		delete(s.byName, x.Caller.Name)
	}
}
