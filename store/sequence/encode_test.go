package sequence_test

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"testing"

	"github.com/oncelog/oncelog/store/sequence"
)

func encode(t testing.TB, s sequence.State) []byte {
	t.Helper()
	b, err := s.AppendBinary(nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// These bytes are stored in snapshots on disk, so changing them requires a new version.
func TestEncodingIsFixed(t *testing.T) {
	zeros := "000000000000000000000000000000"
	live := stateAfter(attemptOf(3, 0, 2, payloadA), attemptOf(3, 2, 300, payloadB))
	bumped := live.Apply(attemptOf(5, 0, 1, payloadA), 500, 2000)
	for name, c := range map[string]struct {
		state sequence.State
		want  string
	}{
		"live": {live, "0100" + "03" + "ae02" + "00" + "00" + "02" + "00" +
			"64" + "e807" + "02" + "01" + zeros +
			"70" + "e907" + "ac02" + "02" + zeros},
		"with a prior epoch": {bumped, "0100" + "05" + "01" + "04" + "ae02" + "03" + "02" +
			"64" + "e807" + "02" + "01" + zeros +
			"70" + "e907" + "ac02" + "02" + zeros +
			"f403" + "d00f" + "01" + "01" + zeros},
		"tombstone": {live.Expire(5000), "0101" + "03" + "ae02" + "8827"},
	} {
		if got := hex.EncodeToString(encode(t, c.state)); got != c.want {
			t.Errorf("%s is encoded as %s, want %s", name, got, c.want)
		}
	}
}

func TestZeroStateHasNoEncoding(t *testing.T) {
	var s sequence.State
	if b, err := s.AppendBinary([]byte("x")); err == nil || string(b) != "x" {
		t.Errorf("AppendBinary = %q, %v; want the buffer unchanged and an error", b, err)
	}
}

func TestDecodeRefuses(t *testing.T) {
	uvarints := func(head string, vs ...uint64) []byte {
		b := []byte(head)
		for _, v := range vs {
			b = binary.AppendUvarint(b, v)
		}
		return b
	}

	digest := make([]byte, 16)
	live := encode(t, stateWithBatches(2, 7))
	tomb := encode(t, expired(stateWithBatches(2, 7)))
	batch := func(vs ...uint64) []byte { return append(uvarints("", vs...), digest...) }

	// The numbers are: epoch, next sequence, prior epoch + 1, end of the prior epoch, number of batches, and how many
	// of them belong to the prior epoch.
	cases := map[string][]byte{
		"nothing":                   nil,
		"another version":           append([]byte{2}, live[1:]...),
		"an unknown flag":           append([]byte{1, 2}, live[2:]...),
		"an empty window":           uvarints("\x01\x00", 2, 14, 0, 0, 0, 0),
		"six batches":               append(uvarints("\x01\x00", 2, 14, 0, 0, 6, 0), bytes.Repeat(batch(0, 0, 1), 6)...),
		"a batch of no records":     append(uvarints("\x01\x00", 2, 14, 0, 0, 1, 0), batch(0, 0, 0)...),
		"a batch of too many":       append(uvarints("\x01\x00", 2, 1<<40, 0, 0, 1, 0), batch(0, 0, 1<<31)...),
		"sequences below 0":         append(uvarints("\x01\x00", 2, 14, 0, 0, 1, 0), batch(0, 0, 15)...),
		"prior sequences below 0":   append(uvarints("\x01\x00", 2, 14, 1, 2, 2, 1), append(batch(0, 0, 3), batch(3, 0, 1)...)...),
		"none of the newest epoch":  append(uvarints("\x01\x00", 2, 14, 1, 2, 1, 1), batch(0, 0, 1)...),
		"batches of no prior epoch": append(uvarints("\x01\x00", 2, 14, 0, 0, 2, 1), append(batch(0, 0, 1), batch(3, 0, 1)...)...),
		"an end of no prior epoch":  append(uvarints("\x01\x00", 2, 14, 0, 1, 1, 0), batch(0, 0, 1)...),
		"a prior epoch above Max":   append(uvarints("\x01\x00", 2, 14, sequence.Max+2, 1, 1, 0), batch(0, 0, 1)...),
		"an epoch above Max":        uvarints("\x01\x01", sequence.Max+1, 1, 1),
		"a next above Max + 1":      uvarints("\x01\x01", 1, sequence.Max+2, 1),
		"a time above Max":          uvarints("\x01\x01", 1, 1, sequence.Max+1),
		"an offset above Max":       append(uvarints("\x01\x00", 2, 14, 0, 0, 1, 0), batch(sequence.Max+1, 0, 1)...),
		"a number of a longer form": {1, 1, 0x81, 0x00, 1, 1},
		"a number without end":      append([]byte{1, 1}, bytes.Repeat([]byte{0x80}, 16)...),
		"a number beyond 64 bits":   append([]byte{1, 1}, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 1, 1),
		"a tombstone with a window": append([]byte{1, 3}, live[2:]...),
	}

	for i := range live {
		cases["a live state cut to "+hex.EncodeToString([]byte{byte(i)})] = live[:i]
	}

	for i := range tomb {
		cases["a tombstone cut to "+hex.EncodeToString([]byte{byte(i)})] = tomb[:i]
	}

	for name, b := range cases {
		s, rest, err := sequence.DecodeState(b)
		if !errors.Is(err, sequence.ErrEncoding) || s != (sequence.State{}) || rest != nil {
			t.Errorf("%s: DecodeState = %+v, %x, %v; want only ErrEncoding", name, s, rest, err)
		}
	}
}

// Whatever decodes is a valid state, and has exactly one encoding.
func FuzzDecodeState(f *testing.F) {
	f.Add(encode(f, stateWithBatches(2, 1)))
	f.Add(encode(f, stateWithBatches(sequence.Max, 9)))
	f.Add(encode(f, expired(stateWithBatches(2, 7))))
	f.Add(encode(f, stateAfter(attemptOf(0, sequence.Max, 1, payloadB))))
	f.Add(encode(f, stateAfter(attemptOf(0, 0, 1, payloadB), attemptOf(4, 0, 2, payloadB), attemptOf(5, 0, 2, payloadB))))
	f.Add(encode(f, twoEpochsOfName()))

	f.Fuzz(func(t *testing.T, data []byte) {
		s, rest, err := sequence.DecodeState(data)
		if err != nil {
			if !errors.Is(err, sequence.ErrEncoding) || s != (sequence.State{}) {
				t.Fatalf("DecodeState = %+v, %v; want the zero state and ErrEncoding", s, err)
			}
			return
		}
		if again := append(encode(t, s), rest...); !bytes.Equal(again, data) {
			t.Fatalf("%x decodes to %+v, which encodes to %x", data, s, again)
		}

		if what := brokenInvariant(&s); what != "" {
			t.Fatalf("%x decodes to an invalid state: %s", data, what)
		}

		for _, b := range s.Recent() {
			a := attemptOf(s.Epoch(), b.BaseSeq, b.Count(), b.Digest)
			if v := sequence.Check(&s, a); v.Kind != sequence.Duplicate || v.Original != b {
				t.Fatalf("%x: Check(%+v) = %+v, want a duplicate of %+v", data, a, v, b)
			}
		}
	})
}
