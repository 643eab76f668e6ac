package signature

import (
	"cmp"
	"crypto/sha1" //nolint:gosec // some senders sign with HMAC-SHA1
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"hash"
	"net/http"
	"net/url"
	"strings"
)

// These placeholders may appear in [Options.Signed], the template for the payload that a sender signs.
const (
	bodyPlaceholder      = "{body}"
	timestampPlaceholder = "{timestamp}"
)

// custom is the generic "hmac" preset, for senders that put an HMAC into a header and have no dedicated preset.
// [Options] describes how they compute it.
var custom = &Preset{
	Name: "hmac",
	configure: func(p *Preset, o Options) error {
		encodings := map[string]signatureEncoding{"": hexEncoding, "hex": hexEncoding, "base64": base64Encoding}
		hashes := map[string]func() hash.Hash{
			"":       sha256.New,
			"sha256": sha256.New,
			"sha1":   sha1.New,
			"sha512": sha512.New,
		}
		c := customHMACConfig{
			header:   o.Header,
			prefix:   o.Prefix,
			encoding: encodings[o.Encoding],
			hash:     hashes[o.Hash],
		}
		switch {
		case !ValidHeaderName(o.Header):
			return &SettingError{"header", "must be the name of the header with the signature, such as X-Signature"}
		case c.encoding.decode == nil:
			return &SettingError{"encoding", "must be hex or base64"}
		case c.hash == nil:
			return &SettingError{"hash", "must be sha256, sha1 or sha512"}
		}

		if err := c.parsePayloadTemplate(cmp.Or(o.Signed, bodyPlaceholder), o.TimestampFrom); err != nil {
			return err
		}
		p.Header = o.Header
		p.verifyToken = o.VerifyToken
		p.parseSignatures = c.parseSignatures
		return nil
	},
}

// customHMACConfig is the parsed configuration of the generic "hmac" preset: which header holds the signature, and
// how the signature is computed.
type customHMACConfig struct {
	header, prefix string
	encoding       signatureEncoding
	hash           func() hash.Hash
	head, tail     string // the parts of the signed payload template before and after {body}
	// timeHeader names a separate header that holds the signed timestamp. Alternatively, timePart names a
	// NAME=value field of the signature header. Both are empty if the sender signs no timestamp.
	timeHeader, timePart string
}

func (c *customHMACConfig) parsePayloadTemplate(signed, timestampFrom string) error {
	timed := strings.Contains(signed, timestampPlaceholder)
	kind, name, _ := strings.Cut(timestampFrom, ":")
	switch {
	case strings.Count(signed, bodyPlaceholder) != 1 || strings.Count(signed, timestampPlaceholder) > 1:
		return &SettingError{"signed", "must have {body} once and {timestamp} at most once, such as {timestamp}.{body}"}
	case !timed && timestampFrom != "":
		return &SettingError{
			Member: "timestampFrom",
			Detail: "needs {timestamp} in signed: anybody could change a time that is not signed",
		}
	case !timed:
	case kind == "header" && ValidHeaderName(name) && !strings.EqualFold(name, c.header):
		c.timeHeader = name
	case kind == "part" && ValidHeaderName(name):
		c.timePart = name
	default:
		return &SettingError{
			Member: "timestampFrom",
			Detail: "must say where {timestamp} is: header:NAME for another header, " +
				"or part:NAME for NAME=… in the header with the signature",
		}
	}

	c.head, c.tail, _ = strings.Cut(signed, bodyPlaceholder)
	return nil
}

func (c *customHMACConfig) parseSignatures(r *Request) (p requestSignatures, err error) {
	p = requestSignatures{hash: c.hash, flexibleTimeFormat: true}
	fields := r.Header.Values(c.header)
	switch {
	case c.timeHeader != "":
		p.signedAt, err = requireSingleHeader(r.Header, c.timeHeader)
	case c.timePart != "":
		fields = strings.FieldsFunc(strings.Join(fields, ","), func(r rune) bool { return r == ';' || r == ',' })
		p.signedAt, err = c.findTimestamp(fields)
	}

	fill := func(text string) string { return strings.Replace(text, timestampPlaceholder, p.signedAt, 1) }
	p.signatures = decodeSignatures(fields, c.prefix, c.encoding.decode)
	p.payloads = []signedPayload{{head: fill(c.head), body: r.Body, tail: fill(c.tail)}}
	return p, err
}

func (c *customHMACConfig) findTimestamp(fields []string) (string, error) {
	for _, field := range fields {
		if at, ok := strings.CutPrefix(strings.TrimSpace(field), c.timePart+"="); ok && at != "" {
			return at, nil
		}
	}
	return "", fmt.Errorf("the header %s has no part %s= with the time", c.header, c.timePart)
}

// Subscribe returns the response to the GET request with which Meta verifies a webhook URL. It returns nil if
// [Options.VerifyToken] is not set or the request has no hub.verify_token parameter, and an error if the token
// is wrong.
func (s *Scheme) Subscribe(r *Request) (*Reply, error) {
	query, _ := url.ParseQuery(r.Query) // malformed query parameters are treated as missing
	switch {
	case s.verifyToken == "" || !query.Has("hub.verify_token"):
		return nil, nil
	case !constantTimeEqual([]byte(query.Get("hub.verify_token")), []byte(s.verifyToken)):
		return nil, errors.New("hub.verify_token is not the source's verifyToken")
	}
	return &Reply{
		Status: http.StatusOK,
		Header: http.Header{"Content-Type": {"text/plain; charset=utf-8"}},
		Body:   query.Get("hub.challenge"),
	}, nil
}
