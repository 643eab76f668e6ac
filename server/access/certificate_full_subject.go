package access

import (
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"slices"
	"strings"
)

// Package pkix leaves some attributes out when it prints a subject. It prints both /CN=anna/CN=Users and
// /CN=ben/CN=Users as "CN=Users", so a grant for one of them would admit the other. This file names such subjects.
//
// A full name cannot be another subject's name by package pkix, because it has an attribute in a form that pkix never
// prints.

// isShortenedByPkix reports whether [pkix.Name.String] loses a part of a subject. It keeps only the last CN and the last
// serialNumber, and only if they are not empty. Values that are not text, which Go 1.27 accepts, are lost if the
// attribute has a short name, or if they are NULL.
func isShortenedByPkix(subject *pkix.Name) bool {
	commonNames, serialNumbers := 0, 0
	for _, attribute := range subject.Names {
		name := shortName(attribute.Type)
		text, isText := attribute.Value.(string)
		switch {
		case attribute.Value == nil, name != "" && !isText:
			return true
		case text == "" && (name == "CN" || name == "SERIALNUMBER"):
			return true
		case name == "CN":
			commonNames++
		case name == "SERIALNUMBER":
			serialNumbers++
		}
	}
	return commonNames > 1 || serialNumbers > 1
}

// shortenedSubjectNames returns the shorter names that package pkix prints for a certificate that is named by its full
// subject. It returns nil for any other certificate.
func shortenedSubjectNames(cert *x509.Certificate) []string {
	isNamedBySubject := len(cert.URIs)+len(cert.DNSNames)+len(cert.EmailAddresses) == 0
	if !isNamedBySubject || !isShortenedByPkix(&cert.Subject) {
		return nil
	}
	return pkixSubjectNames(&cert.Subject)
}

// A rawAttribute is an attribute of a subject, with its value as the certificate encodes it.
type rawAttribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// A rawAttributeSET is a relative distinguished name. Package asn1 takes a type for a SET if its name ends that way.
type rawAttributeSET []rawAttribute

// fullSubjectNames returns a certificate's subject as in RFC 2253, in the two spellings of [pkixSubjectNames]. The one
// with text comes first, whatever the version of Go.
func fullSubjectNames(cert *x509.Certificate) []string {
	// Only the encoded subject shows which attributes form one relative distinguished name.
	var sets []rawAttributeSET
	_, err := asn1.Unmarshal(cert.RawSubject, &sets)
	if err != nil || len(slices.Concat(sets...)) != len(cert.Subject.Names) {
		// Package x509 has accepted the subject, so it still needs a name of its own.
		sum := sha256.Sum256(cert.RawSubject)
		return []string{"sha256:" + hex.EncodeToString(sum[:])}
	}

	var withText, withDER strings.Builder
	index, separator := len(cert.Subject.Names), ""
	for _, set := range slices.Backward(sets) {
		for _, attribute := range slices.Backward(set) {
			index--
			text, der := spellAttribute(attribute, cert.Subject.Names[index].Value)
			withText.WriteString(separator + text)
			withDER.WriteString(separator + der)
			separator = "+"
		}
		if separator != "" {
			separator = ","
		}
	}
	return []string{withText.String(), withDER.String()}
}

// spellAttribute returns an attribute in the two spellings of [pkixSubjectNames]. value is its decoded value.
func spellAttribute(attribute rawAttribute, value any) (withText, withDER string) {
	name := shortName(attribute.Type)
	hasShortName := name != ""
	if !hasShortName {
		name = attribute.Type.String()
	}

	text, isText := value.(string)
	if !isText {
		withDER = name + "=#" + hex.EncodeToString(attribute.Value.FullBytes)
		return withDER, withDER
	}

	withText = name + "=" + escapeAttributeValue(text)
	der, err := asn1.Marshal(text)
	if hasShortName || err != nil {
		return withText, withText
	}
	return withText, name + "=#" + hex.EncodeToString(der)
}
