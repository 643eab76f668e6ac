package status

import (
	"fmt"
	"slices"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

// kafkaVersionFindings returns a finding if brokers run a version of Kafka that loses or repeats records. st may be nil.
func kafkaVersionFindings(st store.Engine) []openapi.Finding {
	if st == nil {
		return nil
	}
	faults := st.BrokerFaults()
	if len(faults) == 0 {
		return nil
	}

	f := openapi.Finding{
		Level:  LevelAttention,
		Code:   CodeKafkaVersion,
		Advice: "Use Kafka 4.2. If the brokers have the fix, start the gateways with --kafka-allow-faulty-version.",
	}
	shown := faults[0]
	if i := slices.IndexFunc(faults, func(fault store.BrokerFault) bool { return fault.IsCertain }); i >= 0 {
		shown, f.Level = faults[i], LevelTrouble
		f.Advice = "Use Kafka 4.2. Until then, a gateway starts only with --kafka-allow-faulty-version."
	}

	f.Sentence = fmt.Sprintf("The cluster is not safe: %s.", shown.Description)
	return []openapi.Finding{f}
}
