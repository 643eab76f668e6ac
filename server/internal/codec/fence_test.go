package codec

import (
	"fmt"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// ParseFence accepts exactly the texts that %d/%d produces for two numbers in range.
func FuzzParseFence(f *testing.F) {
	for _, seed := range []string{
		"17/0", "0/0", "9007199254740991/9007199254740991", "9007199254740992/0", "0/9007199254740992",
		"", "/", "17", "17/", "/0", "17/0/1", "-1/0", "1/+0", "017/0", "17 / 0", "17/0, 17/0", "importer/0",
	} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, text string) {
		var want store.Fence
		_, err := fmt.Sscanf(text, "%d/%d", &want.ID, &want.Epoch)
		isInRange := min(want.ID, want.Epoch) >= 0 && max(want.ID, want.Epoch) <= sequence.Max
		isValid := err == nil && isInRange && fmt.Sprintf("%d/%d", want.ID, want.Epoch) == text

		if got, ok := ParseFence(text); ok != isValid || ok && got != want {
			t.Errorf("ParseFence(%q) = %+v, %t; want %+v, %t", text, got, ok, want, isValid)
		}
	})
}
