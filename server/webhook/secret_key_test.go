package webhook

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/textfile"
)

func keyFromFile(t *testing.T, content string) *Key {
	t.Helper()
	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	k, err := ReadKey(file)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func opensSealOf(t *testing.T, opener, sealer *Key) bool {
	t.Helper()
	sealed, err := sealer.encrypt([]byte("secret"), nil)
	if err != nil {
		t.Fatal(err)
	}
	secret, ok := opener.decrypt(sealed, nil)
	return ok && string(secret) == "secret"
}

func TestKeyIsTheSameHoweverItIsSaved(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("0123456789abcdef", 4)
	wide := "\xff\xfe" + strings.Join(strings.Split(text+"\r\n", ""), "\x00") + "\x00"
	files := []string{
		text + "\n", text, text + "\r\n", text + "\n\n", textfile.BOM + text + "\r\n", wide, " " + text + " \n",
		`"` + text + `"`, "# keep a copy\nSECRET_KEY=" + text + "\n",
	}

	for _, sealedWith := range files {
		sealer := keyFromFile(t, sealedWith)
		for _, openedWith := range files {
			if !opensSealOf(t, keyFromFile(t, openedWith), sealer) {
				t.Errorf("%q does not open what %q has sealed", openedWith, sealedWith)
			}
		}
	}
	if opensSealOf(t, keyFromFile(t, text+"0\n"), keyFromFile(t, text+"\n")) {
		t.Error("another key opens the secret")
	}
}

// Release 0.3 sealed with the exact bytes of the file, as NewKey does.
func TestKeyOpensWhatItsExactBytesHaveSealed(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("k", 32)
	for _, content := range []string{
		text, text + "\r\n", `KEY="` + text + `"  `, "# " + text + "\nshort\n", "\x1f\x8b" + text, "\xff\xfe\x00" + text,
		strings.Repeat("\n", 32),
	} {
		old, err := NewKey([]byte(content))
		if err != nil {
			t.Fatal(err)
		}
		if !opensSealOf(t, keyFromFile(t, content), old) {
			t.Errorf("%q does not open its old secrets", content)
		}
	}
}

func TestKeyThatLooksLikeAnAssignmentKeepsItsStrength(t *testing.T) {
	t.Parallel()
	if opensSealOf(t, keyFromFile(t, strings.Repeat("a", 40)+"=x"), keyFromFile(t, strings.Repeat("b", 40)+"=x")) {
		t.Error("only the text after = counts")
	}
}
