package main

import (
	"fmt"
	"os"
	"reflect"
	"testing"
)

// wantParsedField expects a command line to set a field of its command.
func wantParsedField(t *testing.T, line, field, want string) {
	t.Helper()
	command, _, err := parseLine(line)
	must(t, err)

	if got := fmt.Sprint(reflect.Indirect(command.Selected().Target.FieldByName(field))); got != want {
		t.Errorf("%s: %s is %s, want %s", line, field, got, want)
	}
}

func TestLeadingZerosDoNotMeanOctal(t *testing.T) {
	wantParsedField(t, "topic erase t --partition 0 --offset 010,09,00,+011,0_12", "Offset", "[10 9 0 11 12]")
	wantParsedField(t, "topic erase t --partition 0 --offset 0x10,0o10,0b10,1_000", "Offset", "[16 8 2 1000]")
	wantParsedField(t, "topic create t --partitions 016", "Partitions", "16")
	wantParsedField(t, "topic create t --max-producers 0100", "MaxProducers", "100")
	wantParsedField(t, "snapshots delete t 0 010", "Offset", "10")
	wantParsedField(t, "serve --log-successes -01", "LogSuccesses", "-1")

	t.Chdir(t.TempDir())
	must(t, os.WriteFile("config.json", []byte(`{"queue-length": "0100"}`), 0o600))
	wantParsedField(t, "serve --config config.json", "QueueLength", "100")

	t.Setenv("ONCELOG_QUEUE_LENGTH", "0200")
	wantParsedField(t, "serve", "QueueLength", "200")

	for _, invalid := range []string{"ten", "1.5", "00x10", "99999999999999999999"} {
		if _, _, err := parseLine("topic create t --partitions " + invalid); err == nil {
			t.Errorf("%s was accepted, want an error", invalid)
		}
	}
}

func TestMinusOneMeansUnlimited(t *testing.T) {
	wantParsedField(t, "topic update t --retention -1", "RetentionMs", "-1")
	wantParsedField(t, "topic update t --retention-bytes=-1", "RetentionBytes", "-1")
}

func FuzzParseInteger(f *testing.F) {
	f.Add(int64(-10), uint8(5))
	f.Fuzz(func(t *testing.T, want int64, width uint8) {
		text := fmt.Sprintf("%0*d", int(width), want)
		if got, err := parseInteger(text, 64); got != want || err != nil {
			t.Errorf("%s: got %d and %v, want %d", text, got, err, want)
		}
	})
}
