package server

import (
	"net/http"
	"regexp"
	"strings"

	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
)

// @Summary		List findings
// @Tags			service
// @Description	Lists the findings of the status page, the worst first. The answer can take up to three seconds, while the server looks at its consumers. With check=true, it suits an uptime monitor. Do not use that as a load balancer's health check: one dead letter would take the server out of service.
// @Description	A monitor can send its token as the password of HTTP Basic. With check=true, unknown parameters are ignored. Without it, only cache busters are, so that a misspelt check is refused.
// @Param			check	query		bool				false	"Answer 503 not-ready while a finding needs attention, or the server could not look at everything"	default(false)
// @Success		200		{object}	openapi.FindingList	"The findings"
// @Failure	default	{object}	openapi.Problem	"malformed-request, not-ready, overloaded"
// @Router			/findings [get]
func (s *Server) listFindings(x *request.Exchange, r *http.Request) error {
	q := parseQuery(r.URL.RawQuery)
	check := q.boolParam("check")
	for i := range q.params {
		// With check=true, ignore all unknown parameters. Otherwise ignore only cache busters: if a misspelling
		// of "check" were accepted, the uptime monitor would always get a 200 and never alert.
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
	list, err := s.monitor.List(r.Context())
	if err != nil {
		return err
	}
	if check && (list.Open > 0 || !list.Complete) {
		return problem.New(store.CodeNotReady, list.Summary)
	}
	x.Header()["Cache-Control"] = request.NoStore
	return x.JSON(http.StatusOK, list)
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
