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
	IDFrom: []string{"body:/event_id", "digest"}, // commands and interactions have no id
	// Slack would show a body to the user who typed a command.
	Receipt: &Reply{Status: http.StatusOK},
	parseSignatures: func(r *Request) (requestSignatures, error) {
		seconds, err := requireSingleHeader(r.Header, "X-Slack-Request-Timestamp")
		return requestSignatures{
			hash: sha256.New, signatures: decodeSignatures(r.Header["X-Slack-Signature"], "v0=", hex.DecodeString),
			payloads: []signedPayload{slackSignedPayload(seconds, r.Body)}, signedAt: seconds,
		}, err
	},
	sign: func(h http.Header, keys [][]byte, _, seconds string, body []byte) {
		h.Set("X-Slack-Request-Timestamp", seconds)
		h.Set("X-Slack-Signature", "v0="+hex.EncodeToString(slackSignedPayload(seconds, body).computeHMAC(sha256.New, keys[0])))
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
		if !bytes.Contains(r.Body, []byte(handshake)) || json.Unmarshal(r.Body, &body) != nil || body.Type != handshake {
			return nil
		}
		return &Reply{Status: http.StatusOK, Header: http.Header{"Content-Type": {"text/plain; charset=utf-8"}}, Body: body.Challenge}
	},
}

func slackSignedPayload(seconds string, body []byte) signedPayload {
	return signedPayload{head: "v0:" + seconds + ":", body: body}
}

// replyToSlackSSLCheck answers the form with which Slack tests the certificate of a command's URL. It need not be signed.
func replyToSlackSSLCheck(r *Request) *Reply {
	const maxFormBytes = 1 << 10                                                             // it has only a token besides
	if len(r.Body) > maxFormBytes || bytes.HasPrefix(bytes.TrimSpace(r.Body), []byte("{")) { // the text of an event may look like a field
		return nil
	}
	if form, _ := url.ParseQuery(string(r.Body)); form.Get("ssl_check") != "1" {
		return nil
	}
	return &Reply{Status: http.StatusOK}
}
