package produce

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/servertest"
)

// An importServer has the topic t, with one partition.
type importServer struct {
	t      *testing.T
	url    string
	client *producer.Client
}

func newImportServer(t *testing.T) *importServer {
	t.Helper()
	url := servertest.New(t).URL

	client, err := producer.NewClient(url)
	if err == nil {
		_, err = client.CreateTopic(t.Context(), openapi.CreateTopicRequest{Name: "t"})
	}
	if err != nil {
		t.Fatal(err)
	}
	return &importServer{t, url, client}
}

// produce runs the command, and returns what it has printed.
func (s *importServer) produce(c Cmd, in io.Reader) (string, error) {
	c.Topic, c.URL, c.GiveUpAfter = "t", s.url, time.Minute

	var printed strings.Builder
	err := c.Run(s.t.Context(), cli.NewStdio(in, &printed, &printed), s.client)
	return printed.String(), err
}

// wantValues fails unless the topic's values are the given lines.
func (s *importServer) wantValues(want string) {
	s.t.Helper()
	var got strings.Builder
	for r, err := range s.client.Read(s.t.Context(), "t", 0, producer.Read{}) {
		if err != nil {
			s.t.Fatal(err)
		}
		got.WriteString(string(r.Value) + "\n")
	}

	if got.String() != want {
		s.t.Errorf("the topic has %q, want %q", got.String(), want)
	}
}

func openFileWith(t *testing.T, text string) *os.File {
	t.Helper()
	path := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return file
}

const secondRunWarning = "the same input would store them again, even if you add --name now"

func TestCorrectedFileIsStoredOnce(t *testing.T) {
	t.Parallel()
	rows, objects := "a,b\n"+strings.Repeat("1,2\n", 30), strings.Repeat(`{"a":"1","b":"2"}`+"\n", 30)
	records := strings.Repeat(`{"value":{"a":"1","b":"2"}}`+"\n", 30)
	longHeader := `{"value":1,"headers":[{"name":"stack","value":"` + strings.Repeat("x", 9000) + `"}]}`

	for name, c := range map[string]struct{ format, sound, fault string }{
		"a long header":     {"json", records, longHeader},
		"NaN":               {"lines", objects, `{"a":NaN}`},
		"a short row":       {"csv", rows, "1"},
		"another encoding":  {"csv", rows, "1,Gr\xf6\xdfe"},
		"a value cut off":   {"values", objects, `{"a":`},
		"a line over limit": {"lines", objects, `"` + strings.Repeat("x", defaultLimit) + `"`},
	} {
		t.Run(name, func(t *testing.T) {
			s := newImportServer(t)

			printed, err := s.produce(Cmd{Input: c.format}, openFileWith(t, c.sound+c.fault+"\n"))
			if err == nil || !strings.HasPrefix(err.Error(), "nothing was stored: line 3") || printed != "" {
				t.Fatalf("got %v and %q, want only a refusal of the last line", err, printed)
			}

			if _, err := s.produce(Cmd{Input: c.format}, openFileWith(t, c.sound)); err != nil {
				t.Fatal(err)
			}
			s.wantValues(objects)
		})
	}
}

func TestFileIsCheckedFromItsCurrentOffset(t *testing.T) {
	t.Parallel()
	const skipped, rest = "a title\n", "{}\n[]\n"
	file := openFileWith(t, skipped+rest)
	if _, err := file.Seek(int64(len(skipped)), io.SeekStart); err != nil {
		t.Fatal(err)
	}

	s := newImportServer(t)
	if _, err := s.produce(Cmd{}, file); err != nil {
		t.Fatal(err)
	}
	s.wantValues(rest)
}

func TestLinesThatAreAppendedAfterTheCheckAreImported(t *testing.T) {
	t.Parallel()
	const checked, appended = "a,b\n1,2\na,b\n3,4\n", "a,b\n5,6\n"
	file := openFileWith(t, checked)

	var printed strings.Builder
	std := cli.NewStdio(file, io.Discard, &printed)
	options := (&Cmd{Input: "csv"}).inputOptions(defaultLimit, std.Err)
	if err := new(Cmd).checkRegularFile(t.Context(), std, &options); err != nil {
		t.Fatal(err)
	}

	if err := os.WriteFile(file.Name(), []byte(checked+appended), 0o600); err != nil {
		t.Fatal(err)
	}
	records := 0
	err := feedRecords(t.Context(), std, options, recordSink{onRecord: func(*input.Record) error {
		records++
		return nil
	}})

	const want = "oncelog: warning: line 3 repeats the header, and is skipped\n" +
		"oncelog: warning: line 5 repeats the header, and is skipped\n"
	if records != 3 || printed.String() != want || err != nil {
		t.Errorf("got %d records, %v and %q; want 3, and each warning once", records, err, printed.String())
	}
}

func TestInterruptEndsTheCheck(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()

	std := cli.NewStdio(openFileWith(t, "line\n"), io.Discard, io.Discard)
	options := new(Cmd).inputOptions(defaultLimit, std.Err)

	if err := new(Cmd).checkRegularFile(ctx, std, &options); !errors.Is(err, input.ErrInterrupted) {
		t.Errorf("got %v, want %v", err, input.ErrInterrupted)
	}
}

func TestImportThatIsSafeToRepeatStoresTheLinesBeforeAFault(t *testing.T) {
	t.Parallel()
	const sound = `{"id":1}` + "\n"

	for _, c := range []Cmd{{Name: "nightly"}, {IdempotencyKeyFrom: []string{"each:/id"}}} {
		s := newImportServer(t)

		printed, err := s.produce(c, openFileWith(t, sound+`{"id":NaN}`+"\n"))
		if err == nil || strings.Contains(printed, secondRunWarning) {
			t.Errorf("got %v and %q, want an error without a warning of a second run", err, printed)
		}
		s.wantValues(sound)
	}
}

func TestPipeThatEndsEarlyWarnsOfASecondRun(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"{}\n{}\n{\n": "warning: 2 records are stored, and " + secondRunWarning,
		"{}\n{\n":     "warning: 1 record is stored, and the same input would store it again",
		"{\n":         "",
		"{}\n":        "",
	} {
		printed, _ := newImportServer(t).produce(Cmd{}, strings.NewReader(text))

		if !strings.Contains(printed, want) || want == "" && strings.Contains(printed, "warning") {
			t.Errorf("%q: got %q, want the warning %q", text, printed, want)
		}
	}
}

func TestWarningOfASecondRunClaimsNoUncertainRecord(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		unknown int64
		err     error
		want    string
	}{
		{3, io.ErrUnexpectedEOF, "up to 5 records are stored"},
		{0, errRecordsLost, "up to 2 records are stored"},
		{0, producer.CodeUnknownTopic, ""},
	} {
		var sender recordSender
		sender.stored.Store(2)
		sender.unknown.Store(c.unknown)

		var printed strings.Builder
		sender.warnOfSecondRun(&printed, c.err)

		if !strings.Contains(printed.String(), c.want) || c.want == "" && printed.Len() > 0 {
			t.Errorf("got %q, want %q", printed.String(), c.want)
		}
	}
}
