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

func TestFindingAboutKafkasVersionNamesTheFault(t *testing.T) {
	if got := kafkaVersionFindings(engineWithFaults{}); got != nil {
		t.Errorf("without faults, got %+v, want no finding", got)
	}

	const fault = "a broker loses records"
	got := kafkaVersionFindings(engineWithFaults{faults: []store.BrokerFault{{Description: fault}}})
	if len(got) != 1 || got[0].Level != LevelTrouble || !strings.Contains(got[0].Sentence, fault) {
		t.Errorf("got %+v, want one finding of the level %s about %q", got, LevelTrouble, fault)
	}
}
