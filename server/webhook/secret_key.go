package webhook

import (
	"bytes"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/textfile"
)

// KeyFile is the name of the key in a data directory.
const KeyFile = "secret.key"

const minKeyBytes = 32

// Key seals the secrets of sources and pushes with AES-256-GCM. A nil Key seals nothing and opens nothing.
type Key struct {
	fileToCreate string // the file to create at the first use; "": none

	mu      sync.Mutex
	derived *derivedKeys // nil until there is a file; a pointer, so that Key stays comparable
}

// derivedKeys are what is made of a key's file. They never change.
type derivedKeys struct {
	// ciphers has one cipher for each way of saving the file. The first one seals.
	ciphers     []cipher.AEAD
	signingKeys [][]byte // one for each cipher
}

// NewKey returns the key that is the SHA-256 of at least 32 bytes.
func NewKey(material []byte) (*Key, error) { return newKey(material, nil) }

// newKey returns a key that seals with material, and also opens what was sealed with one of the others.
func newKey(material []byte, fallbacks [][]byte) (*Key, error) {
	if len(material) < minKeyBytes {
		return nil, fmt.Errorf("has %d bytes, but needs at least %d; this makes a key: openssl rand -hex 32", len(material), minKeyBytes)
	}
	d := &derivedKeys{}
	for _, m := range slices.Insert(fallbacks, 0, material) {
		sum := sha256.Sum256(m)
		block, err := aes.NewCipher(sum[:])
		if err != nil {
			return nil, err
		}
		aead, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return nil, err
		}
		d.ciphers, d.signingKeys = append(d.ciphers, aead), append(d.signingKeys, deriveSigningKey(sum[:]))
	}
	return &Key{derived: d}, nil
}

// ReadKey returns the key in a file. It is the same key however the file was saved: with any line ends, in UTF-16,
// with comment lines, or as a line of a .env file.
func ReadKey(file string) (*Key, error) {
	exact, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	// Release 0.3 takes the exact bytes as the key. Sealing with them lets it share a store with this release, but
	// is right only if a server with another copy of the file tries those bytes too.
	material, variants := exact, keyFileVariants(extractKeyText(exact))
	if len(variants) > 0 && !slices.ContainsFunc(variants, func(saved []byte) bool { return bytes.Equal(saved, exact) }) {
		material = variants[0]
	}
	k, err := newKey(material, append(variants, exact))
	if err != nil {
		return nil, fmt.Errorf("%s %w", file, err)
	}
	return k, nil
}

// extractKeyText returns the key in a file without what editors and people put around it, or "" if too little would be
// left. A key that merely looks like NAME=x or a comment thus keeps its strength.
func extractKeyText(file []byte) string {
	text, err := textfile.Clean(file)
	lines := textfile.Lines(string(text))
	if err != nil || !utf8.Valid(text) { // random bytes
		lines = []string{strings.TrimRight(string(file), "\r\n")}
	}
	bare := slices.DeleteFunc(slices.Clone(lines), textfile.IsComment)
	if len(bare) == 1 && utf8.ValidString(bare[0]) {
		bare[0], _ = textfile.Unwrap(bare[0])
	}
	for _, candidate := range [][]string{bare, lines} {
		if key := strings.Join(candidate, "\n"); len(key+"\n") >= minKeyBytes {
			return key
		}
	}
	return ""
}

// keyFileVariants returns the files that editors and shells make of a key's text. The first ends with a line feed.
func keyFileVariants(text string) (files [][]byte) {
	if text == "" {
		return nil
	}
	for _, start := range []string{"", textfile.BOM} {
		for _, end := range []string{"\n", "", "\n\n"} {
			saved := start + text + end
			files = append(files, []byte(saved), []byte(strings.ReplaceAll(saved, "\n", "\r\n")))
		}
	}
	return files
}

// KeyIn returns the key in a data directory. If there is none, it is created when the first secret is sealed.
func KeyIn(dir string) (*Key, error) {
	file := filepath.Join(dir, KeyFile)
	k, err := ReadKey(file)
	if errors.Is(err, fs.ErrNotExist) {
		return &Key{fileToCreate: file}, nil
	}
	return k, err
}

// encrypt encrypts a secret. It opens only with the same context, which need not be secret.
func (k *Key) encrypt(secret, associatedData []byte) ([]byte, error) {
	if err := k.ensureKeyFile(); err != nil {
		return nil, err
	}
	return k.derived.ciphers[0].Seal(nil, nil, secret, associatedData), nil //nolint:gosec // the AEAD chooses a random nonce
}

// ensureKeyFile creates the key's file if there is none yet. After it has succeeded, the key no longer changes.
func (k *Key) ensureKeyFile() error {
	if k == nil {
		return store.Errorf(store.CodeUnsupported,
			"this server has no key to seal secrets with; start it with --secret-key-file, and give all servers of this store the same file")
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.derived == nil {
		made, err := createKeyFile(k.fileToCreate)
		if err != nil {
			return &store.Error{Code: store.CodeInternal, Detail: "cannot create " + KeyFile, Err: err}
		}
		k.derived = made.derived
	}
	return nil
}

func (k *Key) decrypt(sealed, associatedData []byte) (secret []byte, ok bool) {
	if k == nil {
		return nil, false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.derived == nil {
		return nil, false
	}
	for _, aead := range k.derived.ciphers {
		if secret, err := aead.Open(nil, nil, sealed, associatedData); err == nil {
			return secret, true
		}
	}
	return nil, false
}

// createKeyFile writes a random key, unless somebody has put one there since the start. The file is whole and durable
// before anything is sealed with it.
func createKeyFile(file string) (*Key, error) {
	if k, err := ReadKey(file); !errors.Is(err, fs.ErrNotExist) {
		return k, err
	}
	material := make([]byte, minKeyBytes)
	_, _ = rand.Read(material) // never fails
	f, err := os.OpenFile(file+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	_, err = fmt.Fprintf(f, "%x\n", material) // as text, so that it fits into a password manager
	if err = cmp.Or(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), file)
	}
	if err != nil {
		return nil, errors.Join(err, os.Remove(f.Name()))
	}
	if dir, err := os.Open(filepath.Dir(file)); err == nil {
		_, _ = dir.Sync(), dir.Close() // Windows cannot sync a directory
	}
	return ReadKey(file)
}
