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
	read: func(r *Request) (proof, error) {
		seconds, err := required(r.Header, "X-Slack-Request-Timestamp")
		return proof{
			hash: sha256.New, signatures: decoded(r.Header["X-Slack-Signature"], "v0=", hex.DecodeString),
			texts: []text{slackText(seconds, r.Body)}, signedAt: seconds,
		}, err
	},
	sign: func(h http.Header, keys [][]byte, _, seconds string, body []byte) {
		h.Set("X-Slack-Request-Timestamp", seconds)
		h.Set("X-Slack-Signature", "v0="+hex.EncodeToString(slackText(seconds, body).mac(sha256.New, keys[0])))
	},
	greet: func(r *Request, _ []byte) *Reply { return slackSSLCheck(r) },
	confirm: func(r *Request) *Reply {
		if reply := slackSSLCheck(r); reply != nil {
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

func slackText(seconds string, body []byte) text {
	return text{head: "v0:" + seconds + ":", body: body}
}

// slackSSLCheck answers the form with which Slack tests the certificate of a command's URL. It need not be signed.
func slackSSLCheck(r *Request) *Reply {
	const longest = 1 << 10                                                             // it has only a token besides
	if len(r.Body) > longest || bytes.HasPrefix(bytes.TrimSpace(r.Body), []byte("{")) { // the text of an event may look like a field
		return nil
	}
	if form, _ := url.ParseQuery(string(r.Body)); form.Get("ssl_check") != "1" {
		return nil
	}
	return &Reply{Status: http.StatusOK}
}
