package webhook

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/textfile"
)

// keyFileForms returns key files in many encodings, and random ones that begin as those encodings do.
func keyFileForms() (files []string) {
	key := strings.Repeat("0123456789abcdef", 3)
	for _, text := range []string{
		key + "\r\n", "# note\r" + key + "\r", "# note\n" + textfile.BOM + "KEY=" + key + "\n", " " + key + "\x00 \n",
	} {
		littleEndian := strings.Join(strings.Split(text, ""), "\x00") + "\x00"
		bigEndian := "\x00" + littleEndian[:len(littleEndian)-1]

		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, _ = w.Write([]byte(text))
		_ = w.Close()

		files = append(files, text, textfile.BOM+text, packed.String(), littleEndian, bigEndian,
			"\xff\xfe"+littleEndian, "\xfe\xff"+bigEndian, "\xff\xfe"+littleEndian[1:])
	}

	random := rand.New(rand.NewPCG(1, 2))
	for _, start := range []string{"", "\x00", textfile.BOM, "\xff\xfe", "\xfe\xff", "\xff\xfe\x00\x00", "\x1f\x8b"} {
		for i := range 200 {
			file := []byte(start)
			for range 32 + i%4 {
				file = append(file, byte(random.Uint32()))
			}
			files = append(files, string(file))
		}
	}
	return files
}

// Stored secrets and producer ids depend on the key, so each file must give the same one in every release.
func TestKeyFilesGiveThePinnedKeys(t *testing.T) {
	t.Parallel()
	all := sha256.New()
	for _, file := range keyFileForms() {
		derived, err := keyFromFile(t, file).Derive("tests")
		if err != nil {
			t.Fatal(err)
		}
		all.Write(derived)
	}

	const want = "a2dedbe56b9145df3af26537f6b03f1f6363ccdf6021c7a2225bfd6c490757bc"
	if got := hex.EncodeToString(all.Sum(nil)); got != want {
		t.Errorf("the derived keys have the hash %s, want %s", got, want)
	}
}

func FuzzDecodeKeyFile(f *testing.F) {
	f.Add("\xff\xfek\x00\r\x00")
	f.Add("\x1f\x8bkey")
	f.Fuzz(func(t *testing.T, file string) {
		if text, isText := decodeKeyFile([]byte(file)); isText && strings.ToValidUTF8(text, "") != text {
			t.Errorf("%q gives the text %q, which is not UTF-8", file, text)
		}
	})
}
