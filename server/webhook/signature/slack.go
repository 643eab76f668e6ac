package signature

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"net/url"
)

var slack = &Preset{
	Name:   "slack",
	Header: "X-Slack-Signature",
	// Slash commands and interactions have no event ID, so the body hash is used.
	IDFrom: []string{"body:/event_id", "digest"},
	// Respond with an empty body, because Slack would show any response body to the user who typed a slash
	// command.
	Receipt: &Reply{Status: http.StatusOK},
	parseSignatures: func(r *Request) (requestSignatures, error) {
		seconds, err := requireSingleHeader(r.Header, "X-Slack-Request-Timestamp")
		return requestSignatures{
			hash:       sha256.New,
			signatures: decodeSignatures(r.Header["X-Slack-Signature"], "v0=", hex.DecodeString),
			payloads:   []signedPayload{slackSignedPayload(seconds, r.Body)},
			signedAt:   seconds,
		}, err
	},
	sign: func(h http.Header, keys [][]byte, _, seconds string, body []byte) {
		h.Set("X-Slack-Request-Timestamp", seconds)
		mac := slackSignedPayload(seconds, body).computeHMAC(sha256.New, keys[0])
		h.Set("X-Slack-Signature", "v0="+hex.EncodeToString(mac))
	},
	unsignedHandshake: func(r *Request, _ []byte) *Reply { return replyToSlackSSLCheck(r) },
	signedHandshake: func(r *Request) *Reply {
		if reply := replyToSlackSSLCheck(r); reply != nil {
			return reply
		}

		const handshake = "url_verification"
		var body struct {
			Type      string `json:"type"`
			Challenge string `json:"challenge"`
		}
		isHandshake := bytes.Contains(r.Body, []byte(handshake)) &&
			json.Unmarshal(r.Body, &body) == nil && body.Type == handshake
		if !isHandshake {
			return nil
		}
		return &Reply{
			Status: http.StatusOK,
			Header: http.Header{"Content-Type": {"text/plain; charset=utf-8"}},
			Body:   body.Challenge,
		}
	},
}

func slackSignedPayload(seconds string, body []byte) signedPayload {
	return signedPayload{head: "v0:" + seconds + ":", body: body}
}

// replyToSlackSSLCheck returns the response to the ssl_check form with which Slack tests the certificate of a
// slash command's URL, or nil for any other request. The form need not be signed.
func replyToSlackSSLCheck(r *Request) *Reply {
	// Slack's ssl_check form holds only that flag and a token, so larger bodies need not be parsed.
	const maxFormBytes = 1 << 10
	// Do not parse JSON as a form, because the message text in an event could contain "&ssl_check=1&".
	if len(r.Body) > maxFormBytes || bytes.HasPrefix(bytes.TrimSpace(r.Body), []byte("{")) {
		return nil
	}
	if form, _ := url.ParseQuery(string(r.Body)); form.Get("ssl_check") != "1" {
		return nil
	}
	return &Reply{Status: http.StatusOK}
}
