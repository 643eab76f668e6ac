package main

import (
	"slices"
	"testing"
)

// TestConsumeFromACursorStopsAtTheFirstEnd, among the end-to-end tests, decodes the cursors of a real server.
func FuzzDecodeCursorOffsets(f *testing.F) {
	const cursorOfEmptyTopic = "AcBgXNPCNkfA-CrbEQAAXfjrwA"
	if got := decodeCursorOffsets(cursorOfEmptyTopic); !slices.Equal(got, []int64{0}) {
		f.Errorf("got the offsets %v, want [0]", got)
	}
	if got := decodeCursorOffsets("AcBgXNPCNkfA-CrbEQABXfjrwA"); got != nil {
		f.Errorf("got the offsets %v despite a wrong checksum, want none", got)
	}

	f.Add(cursorOfEmptyTopic)
	f.Add("AYzrc0hdzXZXLEkvMAACLzcv7A")
	f.Add("")
	f.Fuzz(func(t *testing.T, cursor string) {
		if got := decodeCursorOffsets(cursor); len(got) > 0 && slices.Min(got) < 0 {
			t.Errorf("got the offsets %v, want none below 0", got)
		}
	})
}
