package codec

import (
	"strconv"
	"strings"

	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
)

// KeyFault says what is wrong with the length of an idempotency key. It returns "" if nothing is.
func KeyFault(key string) string {
	switch {
	case key == "":
		return "is empty"
	case len(key) > store.MaxKey:
		return "must be at most " + strconv.Itoa(store.MaxKey) + " bytes"
	}
	return ""
}

// checkItemKey checks the idempotency key of the item of POST /appends that was read last.
func (d *decoder) checkItemKey(key string) error {
	fault := KeyFault(key)
	// The item must be retryable on its partition's route, where the key is in a header.
	if strings.ContainsFunc(key, func(c rune) bool { return c < ' ' || c == 0x7f }) {
		fault = "must not have control characters"
	}

	if fault == "" {
		return nil
	}
	return problem.Malformed(d.jsonPointer("/idempotencyKey"), fault)
}

// keyedItemOverhead returns how many bytes of an item would be in the URL and the headers on its partition's route.
func keyedItemOverhead(topic, key string) int {
	const fields = `"topic":"","partition":0,"idempotencyKey":"",`
	if !store.ValidTopicName(topic) {
		return 0
	}
	return len(fields) + len(topic) + len(key)
}
