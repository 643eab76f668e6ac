package codec

import (
	"strings"

	"github.com/oncelog/oncelog/store"
)

// ParseFence parses the value of a Producer-Fence header: PID/EPOCH, with two integers as [ParseInteger] accepts them.
func ParseFence(text string) (store.Fence, bool) {
	idText, epochText, _ := strings.Cut(text, "/")
	id, isID := ParseInteger(idText)
	epoch, isEpoch := ParseInteger(epochText)
	return store.Fence{ID: id, Epoch: epoch}, isID && isEpoch
}
