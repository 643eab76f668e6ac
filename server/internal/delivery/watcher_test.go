package delivery

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

func watcherWith(findings ...openapi.Finding) *Watcher {
	w := New(Config{Now: time.Now, State: func() (store.Engine, error) { return nil, nil }})
	w.result.Store(&consumerScanResult{findings: findings, delivery: openapi.Delivery{Consumers: 1}})
	return w
}

func TestBlockedPushIsNotAlsoStuck(t *testing.T) {
	t.Parallel()
	w := watcherWith(openapi.Finding{Code: "stuck", Consumer: "push"}, openapi.Finding{Code: "stuck", Consumer: "worker"})
	got := w.Report([]openapi.Finding{
		{Code: status.CodePushBlocked, Consumer: "push"}, {Code: status.CodeDeadLetters, Consumer: "worker"},
	}).Findings
	if len(got) != 3 || slices.Contains(got, openapi.Finding{Code: "stuck", Consumer: "push"}) {
		t.Errorf("%+v", got)
	}
}

func TestNewestFindingsAreListed(t *testing.T) {
	t.Parallel()
	var blocked []openapi.Finding
	for n := range 3 * maxFindings {
		blocked = append(blocked, openapi.Finding{
			Code: status.CodePushBlocked, Consumer: strconv.Itoa(n), Since: "2026-01-01T00:00:00.000Z",
		})
	}
	r := watcherWith(openapi.Finding{
		Code: status.CodeWorkersStopped, Consumer: "dead", Since: "2026-01-02T00:00:00.000Z",
	}).Report(blocked)
	if left := 2*maxFindings + 1; len(r.Findings) != maxFindings || len(r.Unlisted) != left ||
		r.Delivery.UnlistedFindings != left {
		t.Errorf("%d findings are listed and %d are not; %+v", len(r.Findings), len(r.Unlisted), r.Delivery)
	}
	if r.Findings[0].Consumer != "dead" {
		t.Errorf("first is %+v", r.Findings[0])
	}
}

func TestOldOutageIsListedAmongManyNewerFindings(t *testing.T) {
	t.Parallel()
	outage := openapi.Finding{
		Level: status.LevelAttention, Code: status.CodePushBlocked, Cause: openapi.CauseTargetFails, Consumer: "shop",
		Since: "2025",
	}
	behind := openapi.Finding{Level: status.LevelAttention, Code: status.CodeConsumerBehind, Since: "2026"}
	r := watcherWith(slices.Repeat([]openapi.Finding{behind}, maxFindings)...).Report([]openapi.Finding{outage})
	if r.Findings[0] != outage || !slices.Equal(r.Unlisted, []openapi.Finding{behind}) {
		t.Errorf("first is %+v, and not listed are %+v", r.Findings[0], r.Unlisted)
	}
}
