package endtoend

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestPathWithATildeIsKeptWithAWarning(t *testing.T) {
	t.Parallel()
	w := newWalkthrough(t, "operation")
	w.writeFile("config.json", `{"data": "~/store"}`)
	fullPath := filepath.Join(w.dir, "~", "store")

	log := w.serve([]string{"--data", "~/store"}, "")
	w.served.stop()

	for name, output := range map[string]string{
		"serve":         log,
		"a flag":        w.run("oncelog token create --scope admin --data=~/store"),
		"an argument":   w.run("oncelog check '~/store'"),
		"a variable":    w.run("ONCELOG_DATA='~/store' oncelog token list"),
		"a config file": w.run("oncelog check --config config.json"),
	} {
		if strings.Count(output, "taken literally") != 1 || !strings.Contains(output, fullPath) {
			t.Errorf("%s: got %q, want one warning with %s", name, output, fullPath)
		}
	}

	if output := w.run("oncelog check ./~/store"); strings.Contains(output, "taken literally") {
		t.Errorf("an explicit relative path gave %q, want no warning", output)
	}
}
