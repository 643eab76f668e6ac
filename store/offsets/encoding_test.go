package offsets_test

import (
	"testing"

	"github.com/oncelog/oncelog/store/offsets"
)

func TestSetsKeepLargeNumbers(t *testing.T) {
	t.Parallel()
	// The ranges and the gaps between them are longer than 2^32.
	const text = "4294967297-8589934599,1099511627776,9007199254740000-9007199254740990"
	parsed, err := offsets.Parse(text)
	if err != nil {
		t.Fatal(err)
	}

	decoded, err := offsets.Decode(parsed.Append(nil))
	if err != nil || decoded.String() != text {
		t.Errorf("Decode = %s, %v; want %s", decoded, err, text)
	}
	if got := decoded.From(1 << 41).String(); got != "9007199254740000-9007199254740990" {
		t.Errorf("From(2^41) = %s, want only the last range", got)
	}
}
