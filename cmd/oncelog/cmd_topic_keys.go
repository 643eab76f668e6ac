package main

import (
	"fmt"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/store"
)

// trimKeepsKeysNotice is for a user who trims a topic in order to import its records again.
const trimKeepsKeysNotice = "oncelog: a trim keeps the idempotency keys, so a record that is sent again with its key " +
	"is left out; only a new topic starts afresh"

// explainDefaultKeyExpiry says so if --key-expiry has its default value. The server cannot tell that from a topic
// without the flag, so it does not limit the keys of imports.
func (f *topicFlags) explainDefaultKeyExpiry(std *cli.Stdio) {
	if f.IdempotencyMs == nil || *f.IdempotencyMs != store.DefaultConfig().IdempotencyMs {
		return
	}
	fmt.Fprintln(std.Err, "oncelog: --key-expiry 7d is the default, with which the keys of an import can last longer, "+
		"as long as their records; to limit those too, choose another time, such as 8d")
}
