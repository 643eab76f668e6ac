package bolt_test

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

// A supervisor restarts the server before its operator hears of the damage.
func TestRestartsKeepTheLoggedRecordsOfADamagedTopic(t *testing.T) {
	t.Parallel()
	for name, isUpdated := range map[string]bool{"unchanged": false, "updated in the log": true} {
		t.Run(name, func(t *testing.T) {
			r := newRigIn(t, t.TempDir(), bolt.Options{})
			ill, well := r.createTopic("ill", nil), r.createTopic("well", nil)
			r.appendAndCheckpoint(plain(ill, 10))

			repaired := store.Partition{Topic: "recovered-0"}
			if isUpdated {
				_, err := r.UpdateTopic(ctx, ill.Topic, func(topic store.Topic) (store.Topic, error) {
					topic.Config.SegmentBytes /= 2
					return topic, nil
				})
				r.succeed(err)
				repaired = ill // the log has an intact copy of its row
			}

			r.mustAppend(plain(ill, 20))
			r.mustAppend(plain(well, 30))
			want := r.valuesByOffset(ill)
			r.crash()
			r.corruptRowWith("topics", "uids")

			for range 2 {
				r.open()
				r.expectOnlyReadsToWork(well)
				if err := r.Close(); !errors.Is(err, bolt.ErrNeedsRepair) {
					t.Errorf("Close = %v, want ErrNeedsRepair", err)
				}
			}

			if got := repairAndOpen(t, r.copyOfFiles()).valuesByOffset(repaired); !maps.Equal(got, want) {
				t.Errorf("the repaired topic has %v, want %v", got, want)
			}
		})
	}
}

// expectOnlyReadsToWork expects a partition's one record to be readable, and all refusals to name the repair.
func (r *rig) expectOnlyReadsToWork(p store.Partition) {
	r.t.Helper()
	if got := r.valuesByOffset(p); len(got) != 1 {
		r.t.Errorf("the intact topic has %v, want its one record", got)
	}

	_, errAppend := r.commit(plain(p, 1))
	for call, err := range map[string]error{"Commit": errAppend, "Checkpoint": r.Checkpoint(), "Ready": r.Ready()} {
		if store.CodeOf(err) != store.CodeStorageFailed || !strings.Contains(err.Error(), repairCommand) {
			r.t.Errorf("%s = %v, want storage-failed and the command for the repair", call, err)
		}
	}
}
