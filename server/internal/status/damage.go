package status

import (
	"cmp"
	"fmt"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

// damageFindings returns the alert for corrupt or incomplete files, if the engine knows of any.
func damageFindings(stats *store.Stats) []openapi.Finding {
	f := openapi.Finding{Level: LevelTrouble, Code: string(store.CodeRecordsDamaged)}
	switch {
	case stats.OutOfService > 0:
		f.Sentence = fmt.Sprintf("Stored data is damaged. Partitions out of service: %d.", stats.OutOfService)
		f.Advice = "The server's log names them. " +
			cmp.Or(stats.DamageAdvice, "Stop the server, and run oncelog check on its data directory.")
	case stats.DamageAdvice != "":
		f.Sentence = "Stored data is damaged."
		f.Advice = "The server's log says where. " + stats.DamageAdvice
	case stats.JournalCutOff:
		f.Sentence = "The write-ahead log seems to be cut off, so the newest records may be missing."
		f.Advice = "If the data directory is a copy, stop the server, and copy the original again into a new directory. " +
			"Keep this one, which has what was appended since. If it is no copy, a crash has left the log like this: " +
			"nothing is lost, and a restart ends this finding."
	default:
		return nil
	}
	return []openapi.Finding{f}
}
