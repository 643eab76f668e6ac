package access

import (
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/store"
)

// CertificateName returns the name that identifies a client certificate: the first URI
// among its subject alternative names, else the first DNS name, else the first email
// address, else the whole subject as in RFC 2253, such as "CN=orders,O=Example".
//
// How it spells an attribute such as emailAddress or DC depends on the version of Go. A grant may have either spelling.
func CertificateName(cert *x509.Certificate) string {
	switch {
	case len(cert.URIs) > 0:
		return cert.URIs[0].String()
	case len(cert.DNSNames) > 0:
		return cert.DNSNames[0]
	case len(cert.EmailAddresses) > 0:
		return cert.EmailAddresses[0]
	}
	return cert.Subject.String()
}

// certificateNames returns the names under which a grant applies to a certificate. The [CertificateName] comes first,
// so that a certificate with a grant for each spelling remains the caller that it has been.
//
// For an attribute without a short name, Go 1.26 prints "OID=#" and hexadecimal DER, and Go 1.27 prints "OID=" and the
// text. One subject's text cannot pass for another's DER, because a # at the start of a text is escaped.
func certificateNames(cert *x509.Certificate) []string {
	names := []string{CertificateName(cert)}
	isNamedBySubject := len(cert.URIs)+len(cert.DNSNames)+len(cert.EmailAddresses) == 0
	if !isNamedBySubject || !slices.ContainsFunc(cert.Subject.Names, lacksShortName) {
		return names
	}

	var withDER, withText []string
	if common := cert.Subject.ToRDNSequence().String(); common != "" {
		withDER, withText = []string{common}, []string{common}
	}
	for _, attribute := range slices.Backward(cert.Subject.Names) {
		// Go 1.26 cannot parse a certificate with a value that is not text, so that has only one spelling.
		text, isText := attribute.Value.(string)
		der, err := asn1.Marshal(text)
		if !isText || err != nil {
			return names
		}

		if lacksShortName(attribute) {
			withDER = append(withDER, attribute.Type.String()+"=#"+hex.EncodeToString(der))
			withText = append(withText, attribute.Type.String()+"="+escapeAttributeValue(text))
		}
	}
	return append(names, strings.Join(withDER, ","), strings.Join(withText, ","))
}

// lacksShortName reports whether an attribute is none of those that [pkix.Name] has a field for, such as CN and O.
func lacksShortName(attribute pkix.AttributeTypeAndValue) bool {
	id := attribute.Type
	isOfX520 := len(id) == 4 && id[:3].Equal(asn1.ObjectIdentifier{2, 5, 4})
	return !isOfX520 || !slices.Contains([]int{3, 5, 6, 7, 8, 9, 10, 11, 17}, id[3])
}

// escapeAttributeValue escapes a text as in RFC 2253, which package pkix does only as part of a whole name.
func escapeAttributeValue(text string) string {
	return strings.TrimPrefix(pkix.Name{CommonName: text}.String(), "CN=")
}

// principalForCertificate returns the default principal name for a client certificate: "cert:" followed by the
// certificate's name.
func principalForCertificate(certificate string) string {
	name := certificatePrincipalPrefix + certificate
	if store.CheckOwner(name) == nil {
		return name
	}

	// The certificate's name is too long or not printable, so its hash is used in the principal instead.
	sum := sha256.Sum256([]byte(certificate))
	return certificatePrincipalPrefix + "sha256:" + hex.EncodeToString(sum[:])
}
