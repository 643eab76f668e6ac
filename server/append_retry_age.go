package server

import (
	"net/http"
	"strconv"
	"time"

	"github.com/oncelog/oncelog/server/internal/problem"
)

// headerRetryAge says how many milliseconds ago a producer first sent a batch. A gateway needs it.
const headerRetryAge = "Oncelog-Retry-Age"

// firstSentAt returns the time to which the request's retry age refers, or zero if it has none.
func firstSentAt(r *http.Request) (time.Time, error) {
	values := r.Header[headerRetryAge]
	if len(values) == 0 {
		return time.Time{}, nil
	}

	// 43 bits are 278 years, which still fit into a Duration.
	ms, err := strconv.ParseUint(values[0], 10, 43)
	if err != nil {
		return time.Time{}, problem.Malformed(headerRetryAge, "must be a whole number of milliseconds")
	}
	return time.Now().Add(-time.Duration(ms) * time.Millisecond), nil
}
