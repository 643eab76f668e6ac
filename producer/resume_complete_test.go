package producer_test

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
	"github.com/oncelog/oncelog/store"
)

func TestResumeSurvivesAMistakenRunUnderItsName(t *testing.T) {
	for name, mistake := range map[string]producer.Record{
		"in another topic":      {Topic: "other", Value: []byte("wrong")},
		"in an empty partition": recTo(2, "wrong"),
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				if _, err := w.store.CreateTopic(t.Context(), "other", 1, store.DefaultConfig()); err != nil {
					t.Fatal(err)
				}
				log := logtest.Capture(t)
				w.mustImport(keylessInput(3))
				log.Want()
				w.mustImport([]producer.Record{mistake})
				log.Want("has not reached")

				for _, count := range []int{3, 4} {
					w.mustImport(keylessInput(count))
					log.Want("has not reached")
				}
				for _, count := range []int{0, 2} {
					wantErrorContaining(t, w.importAll(keylessInput(count)), producer.CodeSequenceOverlap, "ended too early")
				}

				p := w.newImporter()
				for _, r := range keylessInput(4) {
					p.Send(t.Context(), r)
				}
				if err := p.CloseTopic(t.Context(), "t"); err != nil {
					t.Errorf("CloseTopic returned %v, want nil", err)
				}

				closeProducer(t, p)
				w.wantLog(0, "r0", "r1", "r2", "r3")
			})
		})
	}
}

func TestResumeLogsTheErrorOfCloseOnce(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		log := logtest.Capture(t)
		p := w.newImporter()
		p.Send(t.Context(), producer.Record{Topic: "misspelt", Value: []byte("a")})

		for range 2 {
			wantErrorContaining(t, p.Close(t.Context()), producer.CodeUnknownTopic)
		}
		log.Want(stoppedWarning, `the import is incomplete" name=importer error="POST /topics/misspelt`)
	})
}

func TestResumeAsksForMissingPartitions(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		// The first run expected three partitions, but the topic was created with one.
		client := mustClient(t, w)
		if _, err := w.store.CreateTopic(t.Context(), "small", 1, store.DefaultConfig()); err != nil {
			t.Fatal(err)
		}
		claim, err := client.ClaimProducer(t.Context(), "importer")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := client.Append(t.Context(), "small", 0, openapi.AppendRequest{
			PID: &claim.PID, Epoch: claim.Epoch, BaseSeq: new(int64(0)), Bookmark: "go1 hash=3",
			Records: []openapi.AppendRecord{{ValueText: new("first")}},
		}); err != nil {
			t.Fatal(err)
		}

		input := append(keylessInput(1), keyedInput(20)...)
		for i := range input {
			input[i].Topic = "small"
		}
		unchecked := producer.WithUncheckedResume()
		wantErrorContaining(t, w.importAll(input, unchecked), producer.CodeUnknownPartition, "3 partitions", "add partitions")

		update := openapi.PutTopicRequest{Partitions: new(3)}
		if _, err := client.UpdateTopic(t.Context(), "small", update, nil); err != nil {
			t.Fatal(err)
		}
		w.mustImport(input, unchecked)
	})
}

func TestResumeChecksThatEachPartitionIsComplete(t *testing.T) {
	type counts [3]int // of the records in each partition
	inputOf := func(c counts) (input []producer.Record) {
		for partition, count := range c {
			for _, value := range lines("line", 0, int64(count)) {
				input = append(input, recTo(partition, value))
			}
		}
		return input
	}

	oneRun, twoRuns := []counts{{3, 3, 0}}, []counts{{3, 0, 0}, {0, 3, 0}}
	for name, c := range map[string]struct {
		earlier  []counts
		input    counts
		complete bool
	}{
		"the same input":                        {oneRun, counts{3, 3, 0}, true},
		"one partition is longer":               {oneRun, counts{3, 4, 0}, true},
		"no input":                              {oneRun, counts{}, false},
		"one record is missing":                 {oneRun, counts{3, 2, 0}, false},
		"one is short and a later one longer":   {oneRun, counts{1, 5, 0}, false},
		"one is short and an earlier longer":    {oneRun, counts{5, 2, 0}, false},
		"one is short and another is new":       {oneRun, counts{3, 2, 1}, false},
		"one is left out":                       {oneRun, counts{3, 0, 0}, false},
		"one is left out and another is longer": {oneRun, counts{4, 0, 0}, true},
		"one is left out and another is new":    {oneRun, counts{3, 0, 1}, true},
		"another run's partition is left out":   {twoRuns, counts{3, 0, 0}, true},
		"another run's partition is short":      {twoRuns, counts{4, 1, 0}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				logtest.Capture(t)
				for _, run := range c.earlier {
					w.mustImport(inputOf(run))
				}

				p := w.newImporter()
				for _, r := range inputOf(c.input) {
					p.Send(t.Context(), r)
				}
				if c.complete {
					closeProducer(t, p)
					return
				}

				wantErrorContaining(t, p.CloseTopic(t.Context(), "t"), producer.CodeSequenceOverlap, "ended too early")
				wantErrorContaining(t, p.Close(t.Context()), producer.CodeSequenceOverlap, "ended too early")
			})
		})
	}
}
