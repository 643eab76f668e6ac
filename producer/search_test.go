package producer

import (
	"bytes"
	"testing"
)

// FuzzLines checks that a response is either accepted whole and in order, or rejected.
func FuzzLines(f *testing.F) {
	f.Add([]byte("{\"offset\":3,\"value\":1}\n{\"offset\":7,\"value\":2}\n"))
	f.Add([]byte("{\"offset\":3,\"value\":1}\n{\"offset\":3,\"value\":2}\n"))
	f.Add([]byte("{\"offset\":3,\"value\":1}\n{\"offset\":4,\"value\":{}"))
	f.Add([]byte("<html>\n"))

	f.Fuzz(func(t *testing.T, body []byte) {
		lines, err := appendNDJSONLines(nil, body)
		if err != nil {
			return
		}

		var joined []byte
		for i, line := range lines {
			joined = append(joined, line.JSON...)
			if !bytes.HasSuffix(joined, []byte("}\n")) {
				t.Errorf("line %d is %q, want a complete line", i, line.JSON)
			}
			if i > 0 && line.Offset <= lines[i-1].Offset {
				t.Errorf("line %d has offset %d, want more than %d", i, line.Offset, lines[i-1].Offset)
			}
		}
		if !bytes.Equal(joined, body) {
			t.Errorf("the lines are %q, want %q", joined, body)
		}
	})
}
