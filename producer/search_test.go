package producer

import (
	"bytes"
	"testing"
)

// FuzzLines: an answer is taken whole and in order, or not at all.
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
			if joined = append(joined, line.JSON...); !bytes.HasSuffix(joined, []byte("}\n")) ||
				i > 0 && line.Offset <= lines[i-1].Offset {
				t.Errorf("line %d is cut off, or out of order", i)
			}
		}
		if !bytes.Equal(joined, body) {
			t.Errorf("the lines are %q", joined)
		}
	})
}
