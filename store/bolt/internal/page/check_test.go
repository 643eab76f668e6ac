package page

import (
	"bytes"
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func openWithContent(t *testing.T, content []byte) *os.File {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })

	if _, err := file.Write(content); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestElementOutsideItsLeaf(t *testing.T) {
	intact := fileToSalvage(t)
	inlinePage := bytes.Index(intact, []byte("small")) + len("small") + bucketHeaderLen
	ownPage := bytes.Index(intact, []byte("key 000value")) / salvagePageSize * salvagePageSize

	for name, leaf := range map[string]struct {
		offset    int
		wantFatal bool
	}{
		"inline page": {inlinePage, true},
		"own page":    {ownPage, false},
	} {
		for field, fieldOffset := range map[string]int{"position": 4, "key size": 8, "value size": 12} {
			t.Run(name+", "+field, func(t *testing.T) {
				content := bytes.Clone(intact)
				binary.NativeEndian.PutUint32(content[leaf.offset+HeaderLen+fieldOffset:], 1<<27)
				file := openWithContent(t, content)

				problems, isFatal := CheckAll(file, nil)
				if len(problems) != 1 || !strings.Contains(problems[0], "outside") || isFatal != leaf.wantFatal {
					t.Errorf("CheckAll = %q, %v; want one element that lies outside, and %v", problems, isFatal, leaf.wantFatal)
				}
				if problems := FindFatalProblems(file); len(problems) > 0 {
					t.Errorf("FindFatalProblems = %q, want none, so that a server can start", problems)
				}
			})
		}
	}
}
