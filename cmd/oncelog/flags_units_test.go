package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestLargeLinesWait: while the server does not take them, the input is not read ahead.
func TestLargeLinesWait(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		in := strings.Repeat("short\n", 10) + strings.Repeat(strings.Repeat("x", 100_000)+"\n", 10)
		p := (&produceCmd{}).startInputReader(strings.NewReader(in), defaultLimit)
		defer close(p.done)
		synctest.Wait()
		if n := p.consumed.Load(); n > 2*maxChunkBytes {
			t.Errorf("%d bytes are in memory", n)
		}
	})
}

func TestDurations(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{
		"7d": 7 * day, "1d12h": 36 * time.Hour, "90m": 90 * time.Minute, "1.5s": 1500 * time.Millisecond, "0s": 0,
		"-1h": -time.Hour,
	} {
		if got, err := parseDuration(text); err != nil || got != want {
			t.Errorf("%q: %v, %v", text, got, err)
		}
		if got, err := parseDuration(formatDuration(want)); err != nil || got != want {
			t.Errorf("%v is written as %q", want, formatDuration(want))
		}
	}

	for _, text := range []string{"", "d", "7", "7 d", "1.5d", "soon", "12h7d", "99999d"} {
		if got, err := parseDuration(text); err == nil {
			t.Errorf("%q was taken for %v", text, got)
		}
	}
}

func TestByteSize(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]byteSize{
		"0": 0, "17": 17, "17B": 17, "1KiB": 1 << 10, "16 MiB": 16 << 20, "3GiB": 3 << 30, "7TiB": 7 << 40,
	} {
		var got byteSize
		if err := got.UnmarshalText([]byte(text)); err != nil || got != want {
			t.Errorf("%q: %d, %v", text, got, err)
		}
	}

	for _, text := range []string{"", "-1", "1.5MiB", "1MB", "1K", "MiB", "9223372036854775808", "8388608TiB", "1 000"} {
		var got byteSize
		if err := got.UnmarshalText([]byte(text)); err == nil {
			t.Errorf("%q was taken for %d", text, got)
		}
	}

	for size, want := range map[byteSize]string{
		0: "0B", 1023: "1023B", 1024: "1KiB", 1536: "1.5KiB", 16 << 20: "16MiB", 1<<30 + 1: "1.0GiB",
	} {
		if got := size.String(); got != want {
			t.Errorf("%d: %q, not %q", int64(size), got, want)
		}
	}
}
