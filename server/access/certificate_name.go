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
//
// The attributes are in the order of [pkix.Name.String]. If that would leave one of them out, as it does with a second
// CN, they are in the order of RFC 2253 instead, such as "CN=anna,CN=Users".
func CertificateName(cert *x509.Certificate) string { return certificateNames(cert)[0] }

// certificateNames returns the names under which a grant applies to a certificate. The [CertificateName] comes first,
// so that a certificate with a grant for each spelling remains the caller that it has been.
func certificateNames(cert *x509.Certificate) []string {
	switch {
	case len(cert.URIs) > 0:
		return []string{cert.URIs[0].String()}
	case len(cert.DNSNames) > 0:
		return []string{cert.DNSNames[0]}
	case len(cert.EmailAddresses) > 0:
		return []string{cert.EmailAddresses[0]}
	case isShortenedByPkix(&cert.Subject):
		return fullSubjectNames(cert)
	}
	return pkixSubjectNames(&cert.Subject)
}

// pkixSubjectNames returns what [pkix.Name.String] prints for a subject in this version of Go, and then in the others.
//
// For an attribute without a short name, Go 1.26 prints "OID=#" and hexadecimal DER, and Go 1.27 prints "OID=" and the
// text. One subject's text cannot pass for another's DER, because a # at the start of a text is escaped.
func pkixSubjectNames(subject *pkix.Name) []string {
	names := []string{subject.String()}
	if !slices.ContainsFunc(subject.Names, lacksShortName) {
		return names
	}

	var withDER, withText []string
	if common := subject.ToRDNSequence().String(); common != "" {
		withDER, withText = []string{common}, []string{common}
	}
	for _, attribute := range slices.Backward(subject.Names) {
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

// shortNames has the attributes that [pkix.Name] has a field for, by the last number of their OID, 2.5.4.n.
var shortNames = map[int]string{
	3: "CN", 5: "SERIALNUMBER", 6: "C", 7: "L", 8: "ST", 9: "STREET", 10: "O", 11: "OU", 17: "POSTALCODE",
}

// shortName returns the name of an attribute such as CN or O, or "" if package pkix prints the attribute's OID.
func shortName(id asn1.ObjectIdentifier) string {
	if len(id) != 4 || !id[:3].Equal(asn1.ObjectIdentifier{2, 5, 4}) {
		return ""
	}
	return shortNames[id[3]]
}

func lacksShortName(attribute pkix.AttributeTypeAndValue) bool {
	return shortName(attribute.Type) == ""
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
