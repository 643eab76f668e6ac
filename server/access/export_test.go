package access

// WithChecksum adds the checksum to a token.
func WithChecksum(body string) string { return body + tokenChecksum(body) }

// Parse parses a grants file.
func Parse(text []byte) ([]Grant, error) { return parseGrants("", text) }

// Format returns the text of a grants file.
func Format(grants []Grant) ([]byte, error) { return marshalGrants(grants) }
