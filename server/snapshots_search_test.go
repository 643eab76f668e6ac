package server_test

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestSnapshotsAreSearchedByTopicName(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	for _, topic := range []string{"eu.Orders", "payments", "us.orders"} {
		e.doJSON("PUT", "/topics/"+topic, `{"partitions":1}`).wantStatus(201)
	}
	e.doJSON("POST", "/snapshots", "{}").wantStatus(201)

	var topics []string
	nextToken := func(l openapi.SnapshotList) *string { return l.NextPageToken }
	for _, page := range listPages(e, "/snapshots?search=ORDER&limit=1", nextToken) {
		topics = append(topics, page.Items[0].Topic)
	}
	expectEqual(t, []string{"eu.Orders", "us.orders"}, topics)
}
