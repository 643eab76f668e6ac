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

// KeyFile is the name of the file in a data directory that holds the server's secret key.
const KeyFile = "secret.key"

const minKeyBytes = 32

// Key is the server's secret key. It encrypts the secrets of webhook sources and push subscriptions, and the
// responses in dead letters, with AES-256-GCM. With a nil Key, encryption and decryption always fail.
type Key struct {
	fileToCreate string // path of the key file to generate on first use; empty if the key was already loaded

	mu      sync.Mutex
	derived *derivedKeys // nil until the key file exists; a pointer, so that Key stays comparable
}

// derivedKeys holds the ciphers and HMAC keys that are derived from the key file. It is immutable.
type derivedKeys struct {
	// ciphers holds one cipher for each variant of the key file, such as with LF or CRLF line endings.
	// Encryption uses the first cipher, and decryption tries all of them.
	ciphers     []cipher.AEAD
	signingKeys [][]byte // HMAC keys for Sign and Verify, one for each variant of the key file
	// canonical is the hash of the key file in one fixed format, so it is the same however the file was saved.
	canonical [sha256.Size]byte
}

// NewKey derives a Key from the SHA-256 hash of material, which must be at least 32 bytes long.
func NewKey(material []byte) (*Key, error) { return newKey(material, nil) }

// newKey returns a Key that encrypts with material, and can also decrypt data that was encrypted with any of
// the fallbacks. The first of those is the key in its canonical format.
func newKey(material []byte, fallbacks [][]byte) (*Key, error) {
	if len(material) < minKeyBytes {
		return nil, fmt.Errorf("has %d bytes, but needs at least %d; this makes a key: openssl rand -hex 32",
			len(material), minKeyBytes)
	}

	d := &derivedKeys{canonical: sha256.Sum256(material)}
	if len(fallbacks) > 0 {
		d.canonical = sha256.Sum256(fallbacks[0])
	}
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
		d.ciphers = append(d.ciphers, aead)
		d.signingKeys = append(d.signingKeys, deriveSigningKey(sum[:]))
	}
	return &Key{derived: d}, nil
}

// ReadKey loads a Key from a file. The key is the same however the file was saved: with any line endings, in
// UTF-16, with comment lines, or as a line of a .env file.
func ReadKey(file string) (*Key, error) {
	exact, err := textfile.ReadRaw(file)
	if err != nil {
		return nil, err
	}

	// Encrypt with the file's exact bytes if it has a usual format, because every server tries those formats when it
	// decrypts. If the file has unusual formatting, such as comments, use the normalized key instead, so that
	// servers with a differently formatted copy of the file can still decrypt.
	material := exact
	variants := keyFileVariants(extractKeyText(exact))
	isUsualFormat := slices.ContainsFunc(variants, func(saved []byte) bool { return bytes.Equal(saved, exact) })
	if len(variants) > 0 && !isUsualFormat {
		material = variants[0]
	}

	k, err := newKey(material, append(variants, exact))
	if err != nil {
		return nil, fmt.Errorf("%s %w", file, err)
	}
	return k, nil
}

// extractKeyText returns the key from a key file, without line endings, comments, or the NAME= prefix of a .env
// file. If that leaves too short a key, the apparent comment or prefix is taken to be part of the key, and is
// kept. It returns "" if the text is too short even then.
func extractKeyText(file []byte) string {
	text, isText := decodeKeyFile(file)
	lines := textfile.Lines(text)
	// A file that is not valid text holds raw random bytes, so only trailing line endings are removed.
	if !isText {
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

// keyFileVariants returns the file contents that editors and shells commonly produce for a key: with or without
// a byte order mark and trailing newlines, and with LF or CRLF. The first variant is the canonical one, the
// text followed by one LF.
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

// KeyIn loads the Key from a data directory. If the key file does not exist, it is generated when the key is
// first used to encrypt or sign.
func KeyIn(dir string) (*Key, error) {
	file := filepath.Join(dir, KeyFile)
	k, err := ReadKey(file)
	if errors.Is(err, fs.ErrNotExist) {
		return &Key{fileToCreate: file}, nil
	}
	return k, err
}

// encrypt encrypts and authenticates a secret. Decryption requires the same associatedData, which need not be
// secret.
func (k *Key) encrypt(secret, associatedData []byte) ([]byte, error) {
	if err := k.ensureKeyFile(); err != nil {
		return nil, err
	}
	aead := k.derived.ciphers[0]
	return aead.Seal(nil, nil, secret, associatedData), nil //nolint:gosec // the AEAD chooses a random nonce
}

// ensureKeyFile generates the key file if no key has been loaded yet. After it succeeds, k.derived never
// changes and may be read without the lock.
func (k *Key) ensureKeyFile() error {
	if k == nil {
		return store.Errorf(store.CodeUnsupported,
			"this server has no key to seal secrets with; "+
				"start it with --secret-key-file, and give all servers of this store the same file")
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	if k.derived != nil {
		return nil
	}

	made, err := createKeyFile(k.fileToCreate)
	if err != nil {
		return &store.Error{Code: store.CodeInternal, Detail: "cannot create " + KeyFile, Err: err}
	}
	k.derived = made.derived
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

// createKeyFile writes a new random key to file, unless the file has appeared since startup, in which case it
// loads that key. The file is written atomically and synced before anything is encrypted with the key.
func createKeyFile(file string) (*Key, error) {
	if k, err := ReadKey(file); !errors.Is(err, fs.ErrNotExist) {
		return k, err
	}

	material := make([]byte, minKeyBytes)
	_, _ = rand.Read(material) // crypto/rand.Read never returns an error
	f, err := os.OpenFile(file+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	_, err = fmt.Fprintf(f, "%x\n", material) // hex, so that the key can be copied into a password manager
	if err := cmp.Or(err, f.Sync(), f.Close()); err != nil {
		return nil, errors.Join(err, os.Remove(f.Name()))
	}

	if err := os.Rename(f.Name(), file); err != nil {
		return nil, errors.Join(err, os.Remove(f.Name()))
	}
	if dir, err := os.Open(filepath.Dir(file)); err == nil {
		_, _ = dir.Sync(), dir.Close() // best effort, because Windows cannot sync a directory
	}
	return ReadKey(file)
}
