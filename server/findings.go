package server

import (
	"net/http"
	"regexp"
	"strings"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
)

// @Summary		List findings
// @Tags			service
// @Description	Lists the findings (alerts) of the status page, most severe first. The response can take up to three seconds, while the server checks its consumers. Use `check=true` for an uptime monitor. Do not use it as a load balancer's health check, because a single dead letter would take the server out of service.
// @Description	A monitor can send its token as the password in HTTP Basic authentication. With `check=true`, unknown query parameters are ignored. Otherwise only cache-busting parameters are ignored, so that a misspelling of `check` is rejected.
// @Description	The scope `consume` must be for all topics. With `inspect` or `admin` for only some topics, the list has only the findings about those.
// @Param			check	query		bool				false	"If true, respond with 503 `not-ready` while a finding needs attention, or if the server could not complete its checks"	default(false)
// @Success		200		{object}	openapi.FindingList	"The findings"
// @Failure	default	{object}	openapi.Problem	"malformed-request, not-ready, overloaded"
// @Router			/findings [get]
func (s *Server) listFindings(x *request.Exchange, r *http.Request) error {
	isVisible, err := findingsVisibleTo(x.Caller)
	if err != nil {
		return err
	}

	q := parseQuery(r.URL.RawQuery)
	check := q.boolParam("check")
	for i := range q.params {
		// Uptime monitors send check=true to get an error status whenever there is a problem, and may add any
		// other parameters. Without check=true, reject unknown parameters other than cache busters. Otherwise a
		// monitor that misspells "check" would always get a 200 and never alert.
		if p := &q.params[i]; check || isCacheBuster(p) {
			p.consumed = true
		}
	}
	if err := q.validate(); err != nil {
		return err
	}

	s.monitor.Start()
	unwatch := s.monitor.Watch()
	defer unwatch()

	list, err := s.monitor.List(r.Context(), isVisible)
	if err != nil {
		return err
	}
	if check && (list.Open > 0 || !list.Complete) {
		return problem.New(store.CodeNotReady, list.Summary)
	}

	return x.JSON(http.StatusOK, list)
}

// findingsVisibleTo returns a filter for the findings that a caller may see, or fails if there can be none. Findings
// about the whole server need a scope for all topics.
func findingsVisibleTo(caller *access.Caller) (func(*openapi.Finding) bool, error) {
	refusal := caller.MayAll(access.Read)
	if refusal != nil && caller.May(access.Inspect) != nil {
		return nil, refusal
	}

	seesAll := refusal == nil
	return func(f *openapi.Finding) bool { return seesAll || caller.MayTopic(access.Inspect, f.Topic) == nil }, nil
}

var (
	cacheBusterName  = regexp.MustCompile(`(?i)cache|^(_|cb|t|ts|timestamp|rand|random|rnd|[0-9.]+)$`)
	cacheBusterValue = regexp.MustCompile(`^[0-9.]{6,}$`)
)

// isCacheBuster reports whether a query parameter looks like one that uptime monitors add to make each URL
// unique. It returns false if the parameter contains "check", so that a malformed query such as
// "?_=17?check=true" is rejected.
func isCacheBuster(p *queryParam) bool {
	return (cacheBusterName.MatchString(p.name) || cacheBusterValue.MatchString(p.value)) &&
		!strings.Contains(strings.ToLower(p.name+p.value), "check")
}
