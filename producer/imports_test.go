package producer_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// A program that links the client gets neither the server nor an engine with it.
func TestClientImportsNeitherServerNorEngine(t *testing.T) {
	t.Parallel()
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f",
		"{{if not .Standard}}{{.ImportPath}}{{end}}", ".").Output()
	if err != nil {
		testenv.Lacks(t, "go list", err)
	}

	for dep := range strings.FieldsSeq(string(out)) {
		for _, allowed := range []string{
			"github.com/oncelog/oncelog/producer", "github.com/oncelog/oncelog/openapi",
			"github.com/oncelog/oncelog/store/sequence", "github.com/oncelog/oncelog/store/batch",
			"github.com/oncelog/oncelog/store/textfile", "github.com/oncelog/oncelog/store/quickjson",
			"github.com/klauspost/compress", "golang.org/x/sync",
			"golang.org/x/text/encoding", "golang.org/x/text/internal", "golang.org/x/text/runes",
			"golang.org/x/text/transform",
		} {
			if dep == allowed || strings.HasPrefix(dep, allowed+"/") {
				dep = ""
				break
			}
		}
		if dep != "" {
			t.Errorf("the package imports %s, which is not among the allowed dependencies", dep)
		}
	}
}
