package server

import (
	"log/slog"
	"strings"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/observe"
	"github.com/oncelog/oncelog/store/reorder"
	"github.com/oncelog/oncelog/store/repeat"
)

// warnOfMissingDecorators logs what goes wrong if a program serves a bolt.Store without the decorators that
// oncelog serve uses.
func warnOfMissingDecorators(log *slog.Logger, st store.Engine) {
	// Only that engine has backups. Asking for its type would link bbolt into programs that use another engine.
	if _, isBolt := store.As[store.Backups](st); !isBolt {
		return
	}

	// The Gate of package replica hides what it wraps.
	if _, isGate := store.As[store.Replicated](st); isGate {
		return
	}

	var effects []string
	if _, ok := store.As[*repeat.Engine](st); !ok {
		effects = append(effects,
			"without repeat.New, a new record with an old sequence number is acknowledged as a duplicate, and dropped")
	}
	if _, ok := store.As[*reorder.Engine](st); !ok {
		effects = append(effects, "without reorder.New, a batch that overtakes the previous one is refused")
	}
	if _, ok := store.As[*observe.Engine](st); !ok {
		effects = append(effects, "without observe.New, missing records are not reported")
	}

	if len(effects) > 0 {
		log.Warn("the storage engine lacks decorators; wrap it as in the example of server.Server.Listen",
			slog.String("effect", strings.Join(effects, "; ")))
	}
}
