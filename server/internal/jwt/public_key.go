package jwt

import (
	"bytes"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-jose/go-jose/v4"
)

const minRSABits = 2048

// PublicKey has those fields of a JSON Web Key (RFC 7517) that are needed to verify a signature. A private or symmetric
// key loses its secret when it is decoded into this type, and a faulty certificate next to a key does no harm.
type PublicKey struct {
	Type      string `json:"kty"`
	ID        string `json:"kid,omitzero"`
	Algorithm string `json:"alg,omitzero"`
	Use       string `json:"use,omitzero"`
	Curve     string `json:"crv,omitzero"`
	N         string `json:"n,omitzero"`
	E         string `json:"e,omitzero"`
	X         string `json:"x,omitzero"`
	Y         string `json:"y,omitzero"`
}

// Check fails unless the key can verify the signatures that the server accepts.
func (k PublicKey) Check() error {
	_, err := k.decode()
	return err
}

// decode returns the key as a type of package crypto.
func (k PublicKey) decode() (any, error) {
	isForSignatures := k.Use == "" || k.Use == "sig" || k.Use == "jwt-svid" // SPIFFE uses the last
	hasKnownAlgorithm := k.Algorithm == "" || slices.Contains(signatureAlgorithms, jose.SignatureAlgorithm(k.Algorithm))
	if !isForSignatures || !hasKnownAlgorithm {
		return nil, errNotForSignatures
	}

	// The standard forbids base64's padding, but hand-made key sets often have it.
	for _, number := range []*string{&k.N, &k.E, &k.X, &k.Y} {
		*number = strings.TrimRight(*number, "=")
	}
	var key jose.JSONWebKey
	text, err := json.Marshal(k)
	if err != nil || key.UnmarshalJSON(text) != nil || !key.IsPublic() {
		return nil, errNotForSignatures
	}

	if public, ok := key.Key.(*rsa.PublicKey); ok && public.N.BitLen() < minRSABits {
		return nil, fmt.Errorf("an RSA key needs at least %d bits, and this one has %d", minRSABits, public.N.BitLen())
	}
	return key.Key, nil
}

var errNotForSignatures = errors.New("this is not a public key for RSA, ECDSA or Ed25519 signatures")

// ParseKeyFile returns the usable keys in PEM text, in a JSON Web Key Set or in a single JSON Web Key. skipped is the
// number of the key set's other entries.
func ParseKeyFile(text []byte) (keys []PublicKey, skipped int, err error) {
	if bytes.Contains(text, []byte(pemBegin)) && !jsontext.Value(text).IsValid() {
		keys, err = parsePEM(text)
		return keys, 0, err
	}

	if key, ok := parseKeySetEntry(text); ok {
		return []PublicKey{key}, 0, nil
	}
	keys, skipped, err = parseKeySet(text)
	if errors.Is(err, errNotKeySet) {
		err = explainNotAKeyFile(text)
	}
	return keys, skipped, err
}

func explainNotAKeyFile(text []byte) error {
	var value jsontext.Value
	if err := json.Unmarshal(text, &value); err != nil && bytes.Contains(text, []byte(`"keys"`)) {
		return fmt.Errorf("the key set is not valid JSON: %w", err)
	}
	return errors.New(`this is neither a public key in PEM form, which begins with "-----BEGIN PUBLIC KEY-----", ` +
		`nor a key set, which is a JSON object with the list "keys"`)
}

const pemBegin = "-----BEGIN"

// parsePEM returns the keys of all blocks, and fails if one of them has no usable public key.
func parsePEM(text []byte) (keys []PublicKey, err error) {
	// A key that was copied from a YAML file or a web page may be indented.
	var trimmed []byte
	for line := range bytes.Lines(text) {
		trimmed = append(append(trimmed, bytes.TrimSpace(line)...), '\n')
	}

	for block, rest := pem.Decode(trimmed); block != nil; block, rest = pem.Decode(rest) {
		key, err := publicKeyInPEM(block)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}

	// pem.Decode skips a damaged block without an error.
	if len(keys) != bytes.Count(text, []byte(pemBegin)) {
		return nil, errors.New("a PEM block is incomplete or damaged; it needs its BEGIN and END on lines of their own")
	}
	return keys, nil
}

func publicKeyInPEM(block *pem.Block) (key PublicKey, err error) {
	var public any
	switch block.Type {
	case "PUBLIC KEY":
		public, err = x509.ParsePKIXPublicKey(block.Bytes)
	case "RSA PUBLIC KEY":
		public, err = x509.ParsePKCS1PublicKey(block.Bytes)
	case "CERTIFICATE":
		var certificate *x509.Certificate
		if certificate, err = x509.ParseCertificate(block.Bytes); err == nil {
			public = certificate.PublicKey
		}
	default:
		err = fmt.Errorf("a PEM block of the type %.60q is not a public key; "+
			"openssl pkey -pubout -in FILE prints the public key of a private one", block.Type)
	}
	if err != nil {
		return PublicKey{}, err
	}

	text, err := jose.JSONWebKey{Key: public}.MarshalJSON()
	if err != nil || json.Unmarshal(text, &key) != nil {
		return PublicKey{}, errNotForSignatures
	}
	return key, key.Check()
}

var errNotKeySet = errors.New(`this is not a key set, which is a JSON object with the list "keys"`)

// parseKeySet skips the entries that it cannot use, as RFC 7517 section 5 asks, and fails if none is left.
func parseKeySet(text []byte) (keys []PublicKey, skipped int, err error) {
	var set struct {
		Keys []jsontext.Value `json:"keys"`
	}
	// These options keep one faulty entry from failing the whole set.
	err = json.Unmarshal(text, &set, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if err != nil || set.Keys == nil {
		return nil, 0, errNotKeySet
	}

	for _, entry := range set.Keys {
		if key, ok := parseKeySetEntry(entry); ok {
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil, 0, fmt.Errorf("the key set has no public key for signatures with ECDSA, Ed25519 or RSA of at least %d bits",
			minRSABits)
	}
	return keys, len(set.Keys) - len(keys), nil
}

func parseKeySetEntry(text []byte) (key PublicKey, isUsable bool) {
	var entry struct {
		PublicKey
		Operations []string `json:"key_ops"`
	}
	if json.Unmarshal(text, &entry) != nil || entry.Check() != nil {
		return PublicKey{}, false
	}

	// The private half of a key pair says "sign".
	isForSignatures := func(operation string) bool { return operation == "verify" || operation == "sign" }
	return entry.PublicKey, len(entry.Operations) == 0 || slices.ContainsFunc(entry.Operations, isForSignatures)
}
