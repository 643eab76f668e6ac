package status

import (
	"fmt"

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

	return []openapi.Finding{{
		Level:    LevelTrouble,
		Code:     CodeKafkaVersion,
		Sentence: fmt.Sprintf("The cluster is not safe: %s.", faults[0].Description),
		Advice:   "Use Kafka 4.2. Until then, a gateway starts only with --kafka-allow-faulty-version.",
	}}
}
