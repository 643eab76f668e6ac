package producer_test

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// This is TestStorm with every first attempt on POST /appends.
func TestStormWithCombinedRequests(t *testing.T) {
	shared := 0
	for seed := range testrun.Size(3, 40) {
		s := rapid.Custom(drawStorm).Example(seed)
		s.partitions += 3
		s.records += 30

		inWorld(t, func(t *testing.T, w *world) {
			w.updateTopic(openapi.PutTopicRequest{Partitions: &s.partitions})
			w.options = []producer.Option{w.forced()}
			if wrong := s.run(w); wrong != "" {
				t.Fatalf("%+v: %s", s, wrong)
			}

			for _, r := range w.combinedRequests() {
				if bytes.Count(r.Body, []byte(`"topic"`)) > 1 {
					shared++
				}
			}
		})
	}

	if shared == 0 {
		t.Error("no request had the batches of several partitions")
	}
}
