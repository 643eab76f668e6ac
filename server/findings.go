package server

import (
	"net/http"

	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
)

// @Summary		List findings
// @Tags			service
// @Description	Lists the findings of the status page, the worst first. The answer can take up to three seconds, while the server looks at its consumers. With check=true, it suits an uptime monitor. Do not use that as a load balancer's health check: one dead letter would take the server out of service.
// @Param			check	query		bool				false	"Answer 503 not-ready while a finding needs attention, or the server could not look at everything"	default(false)
// @Success		200		{object}	openapi.FindingList	"The findings"
// @Failure	default	{object}	openapi.Problem	"malformed-request, not-ready, overloaded"
// @Router			/findings [get]
func (s *Server) listFindings(x *request.Exchange, r *http.Request) error {
	q := parseQuery(r.URL.RawQuery)
	check := q.boolean("check")
	if err := q.done(); err != nil {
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
