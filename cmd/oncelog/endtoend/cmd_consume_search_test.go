package endtoend

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

var _ = map[producer.Read]bool{} // programs may compare reads

func TestConsumeSelects(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 2, openapi.TopicConfig{})
	g.appendTexts("t", `{"to":"anna","n":1}`, `{"to":"bert","n":2}`)
	_, cursor := g.download("/topics/t/export.csv")
	g.appendTexts("t", `{"to":"Anna","n":3}`, `{"to":"a,b=c","n":4}`)
	g.oncelog("topic", "close", "t")

	for flags, want := range map[string]string{
		"--contains anna":                            "13",
		"--contains anna --follow":                   "13",
		"--contains anna --partition 0 --from 1":     "3",
		"--contains anna -n 1":                       "1",
		"--contains anna -o json":                    "13",
		"--contains anna --where body:/n=3":          "3",
		"--where body:/to=a,b=c --where body:/to=b*": "24",
		"--cursor " + cursor:                         "34",
		"--contains anna -f --cursor " + cursor:      "3",
	} {
		got := ""
		for line := range strings.Lines(g.oncelog(append([]string{"consume", "t"}, strings.Fields(flags)...)...)) {
			_, n, _ := strings.Cut(strings.ReplaceAll(line, `\`, ""), `"n":`)
			got += n[:1]
		}
		if got != want {
			t.Errorf("%s: the records %s, want %s", flags, got, want)
		}
	}

	for _, flags := range []string{
		"--consumer c --contains anna", "--consumer c --where key=a", "--consumer c --cursor x",
		"--cursor x --from earliest", "--cursor x --partition 0", "--where to", "--contains=",
	} {
		if code := runCommand(t.Context(), append([]string{"consume", "t", "--url", g.url}, strings.Fields(flags)...), nil,
			io.Discard, io.Discard); code != exitUsage {
			t.Errorf("%s: got exit code %d, want %d", flags, code, exitUsage)
		}
	}
}

// export.ndjson and every mode of consume -o json give the same lines, from which produce restores whitespace and a
// byte order mark.
func TestExportRestoresExactBytes(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--auto-create-topics", "1")
	values := []string{
		"\ufeff{\"a\":1}", "\ufeff [1,\r\n 2]\n", " {\"a\": \"b c\"} ", `"<é>"`, "plain\n", "\xff",
		"{\"a\": \"b\u2028c\u2029\"}", `["\u2028\u00e9\/",1.0,1E2]`, "text\u2028<&>\t\x7f",
	}
	for _, value := range values {
		resp, err := http.Post(g.url+"/topics/t/records?key=k", "", strings.NewReader(value))
		if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("POST %q = %v, %v; want 200", value, resp, err)
		}
	}

	g.oncelog("topic", "close", "t")
	exported, _ := g.download("/topics/t/export.ndjson")
	for _, flags := range []string{"", "--follow", "--consumer c"} {
		if printed := g.oncelog(append([]string{"consume", "t", "-o", "json"}, strings.Fields(flags)...)...); printed != exported {
			t.Errorf("consume %s prints\n%sand the export has\n%s", flags, printed, exported)
		}
	}

	restore := g.startCommand("produce", "copy", "--input", "json")
	fmt.Fprint(restore.in, exported)
	restore.wait(exitOK)
	if copied, _ := g.download("/topics/copy/export.ndjson"); copied != exported {
		t.Errorf("the copy has\n%swant\n%s", copied, exported)
	}

	var got []string
	for r, err := range g.client.Read(t.Context(), "copy", 0, producer.Read{Exact: true}) {
		if got = append(got, string(r.Value)); err != nil {
			t.Fatal(err)
		}
	}
	if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", values) {
		t.Errorf("restored %q, want %q", got, values)
	}
}
