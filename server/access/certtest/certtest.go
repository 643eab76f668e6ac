// Package certtest generates CA, server and client certificates for tests, in memory or as files. Start with
// [NewCA].
//
// This package is an implementation detail of oncelog, and can change in any release.
package certtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"net/url"
	"os"
	"testing"
	"time"
)

// CA is a certificate authority for tests.
type CA struct {
	tb   testing.TB
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// Pair is a certificate with its key, in PEM.
type Pair struct {
	Cert, Key []byte
}

// Template describes a certificate for [CA.Issue]. The certificate is valid from an hour ago until NotAfter,
// which defaults to an hour from now.
type Template struct {
	CommonName string
	URI        string
	DNS        []string
	Email      string
	NotAfter   time.Time
	// Usage is the extended key usage. Zero selects client authentication.
	Usage x509.ExtKeyUsage
}

// NewCA creates a self-signed root certificate authority.
func NewCA(tb testing.TB, name string) *CA {
	tb.Helper()
	return newCA(tb, name, nil)
}

// Intermediate creates an intermediate certificate authority signed by ca.
func (ca *CA) Intermediate(name string) *CA { return newCA(ca.tb, name, ca) }

// newCA creates a certificate authority signed by parent, or a self-signed one if parent is nil.
func newCA(tb testing.TB, name string, parent *CA) *CA {
	tb.Helper()
	key := newKey(tb)
	t := &x509.Certificate{
		SerialNumber: randomSerialNumber(tb), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	if parent == nil {
		parent = &CA{cert: t, key: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, t, parent.cert, &key.PublicKey, parent.key)
	if err != nil {
		tb.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		tb.Fatal(err)
	}
	return &CA{tb: tb, cert: cert, key: key}
}

// PEM returns the CA's certificate in PEM format.
func (ca *CA) PEM() []byte { return encodePEM("CERTIFICATE", ca.cert.Raw) }

// Pool returns a certificate pool that contains only this CA's certificate.
func (ca *CA) Pool() *x509.CertPool {
	p := x509.NewCertPool()
	p.AddCert(ca.cert)
	return p
}

// Server issues a certificate for 127.0.0.1 and localhost.
func (ca *CA) Server() Pair {
	ca.tb.Helper()
	return ca.Issue(Template{CommonName: "server", DNS: []string{"localhost"}, Usage: x509.ExtKeyUsageServerAuth})
}

// Issue generates a key and a certificate from the template, signed by ca.
func (ca *CA) Issue(t Template) Pair {
	ca.tb.Helper()
	key := newKey(ca.tb)
	cert := &x509.Certificate{
		SerialNumber: randomSerialNumber(ca.tb), Subject: pkix.Name{CommonName: t.CommonName}, DNSNames: t.DNS,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: t.NotAfter, ExtKeyUsage: []x509.ExtKeyUsage{t.Usage},
	}
	if t.Usage == 0 {
		cert.ExtKeyUsage[0] = x509.ExtKeyUsageClientAuth
	}
	if t.Usage == x509.ExtKeyUsageServerAuth {
		cert.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	}
	if cert.NotAfter.IsZero() {
		cert.NotAfter = time.Now().Add(time.Hour)
	}
	if t.URI != "" {
		u, err := url.Parse(t.URI)
		if err != nil {
			ca.tb.Fatal(err)
		}
		cert.URIs = []*url.URL{u}
	}
	if t.Email != "" {
		cert.EmailAddresses = []string{t.Email}
	}
	der, err := x509.CreateCertificate(rand.Reader, cert, ca.cert, &key.PublicKey, ca.key)
	if err != nil {
		ca.tb.Fatal(err)
	}
	keyDER, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		ca.tb.Fatal(err)
	}
	return Pair{encodePEM("CERTIFICATE", der), encodePEM("EC PRIVATE KEY", keyDER)}
}

// TLS converts the PEM certificate and key to a [tls.Certificate].
func (p Pair) TLS(tb testing.TB) tls.Certificate {
	tb.Helper()
	c, err := tls.X509KeyPair(p.Cert, p.Key)
	if err != nil {
		tb.Fatal(err)
	}
	return c
}

// Write saves the certificate and the key at the given paths, replacing each file atomically.
func (p Pair) Write(tb testing.TB, cert, key string) {
	tb.Helper()
	Replace(tb, cert, p.Cert)
	Replace(tb, key, p.Key)
}

// Replace atomically replaces the file at path by writing a temporary file and renaming it.
func Replace(tb testing.TB, path string, text []byte) {
	tb.Helper()
	if err := os.WriteFile(path+".new", text, 0o600); err != nil {
		tb.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		tb.Fatal(err)
	}
}

func encodePEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func newKey(tb testing.TB) *ecdsa.PrivateKey {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	return key
}

func randomSerialNumber(tb testing.TB) *big.Int {
	tb.Helper()
	n, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		tb.Fatal(err)
	}
	return n
}
