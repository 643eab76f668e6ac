package status

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
)

type engineWithFaults struct {
	store.Engine
	faults []store.BrokerFault
}

func (e engineWithFaults) BrokerFaults() []store.BrokerFault { return e.faults }

func TestFindingAboutKafkasVersionNamesTheWorstFault(t *testing.T) {
	possible, certain := store.BrokerFault{Description: "possible"}, store.BrokerFault{Description: "certain", IsCertain: true}
	if got := kafkaVersionFindings(engineWithFaults{}); got != nil {
		t.Errorf("without faults, got %+v, want no finding", got)
	}

	for level, faults := range map[string][]store.BrokerFault{LevelAttention: {possible}, LevelTrouble: {possible, certain}} {
		got, want := kafkaVersionFindings(engineWithFaults{faults: faults}), faults[len(faults)-1].Description
		if len(got) != 1 || got[0].Level != level || !strings.Contains(got[0].Sentence, want) {
			t.Errorf("got %+v, want one finding of the level %s about %q", got, level, want)
		}
	}
}
