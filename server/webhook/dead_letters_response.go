package webhook

import (
	"encoding/base64"
	"strings"

	"github.com/oncelog/oncelog/server/webhook/internal/letters"
	"github.com/oncelog/oncelog/store/batch"
)

// A push target's response can quote a password, and any reader of the dead-letter topic gets the headers of its
// records. A dead letter therefore stores the response encrypted with the secret key. Dead letters from before release
// 0.27 have it in plain text.
//
// The name of the push's topic is encrypted with the response, and only an admin of that topic may see the response.
// Otherwise an admin of another topic could append a copy of the header there, and have the server decrypt it.

// These are part of the stored format.
const (
	encryptedResponsePrefix         = "oncelog-encrypted:"
	encryptedResponseAssociatedData = "response of a push target"
)

// lostResponsePlaceholder replaces a response that the server cannot decrypt in the API description of a dead letter.
const lostResponsePlaceholder = "not shown, because it was encrypted with another secret key"

// encryptResponse returns the form in which a dead letter stores the response to a push of a topic. It returns "" if
// there is no response, or no key.
func (k *Key) encryptResponse(topic, response string) string {
	if response == "" {
		return ""
	}

	sealed, err := k.encrypt([]byte(topic+"/"+response), []byte(encryptedResponseAssociatedData))
	if err != nil {
		return ""
	}

	// The URL alphabet has no word separators, so a search for a short word finds no whole word in the ciphertext.
	return encryptedResponsePrefix + base64.RawURLEncoding.EncodeToString(sealed)
}

func isEncryptedResponse(stored string) bool {
	return strings.HasPrefix(stored, encryptedResponsePrefix)
}

// decryptResponse reverses encryptResponse. ok is false if the response was encrypted with another key.
func (k *Key) decryptResponse(stored string) (topic, response string, ok bool) {
	sealed, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(stored, encryptedResponsePrefix))
	if err != nil {
		return "", "", false
	}

	plain, ok := k.decrypt(sealed, []byte(encryptedResponseAssociatedData))
	topic, response, _ = strings.Cut(string(plain), "/")
	return topic, response, ok
}

// responseForAdmin returns what an admin of the original record's topic sees as the response in its dead letter.
func (k *Key) responseForAdmin(l *letters.DeadLetter) string {
	if !isEncryptedResponse(l.Response) {
		return l.Response
	}

	topic, response, ok := k.decryptResponse(l.Response)
	if !ok {
		return lostResponsePlaceholder
	}
	if topic != l.Topic {
		return ""
	}
	return response
}

// DecryptResponse replaces the encrypted response in the headers of a dead letter with its text, provided that isAdmin
// is true for the topic of the push. It leaves other records as they are. It returns false if the record has a
// response that stays encrypted, for that reason or because it has another key.
func (k *Key) DecryptResponse(r *batch.Record, isAdmin func(topic string) bool) (ok bool) {
	ok = true
	for i := range r.Headers {
		header := &r.Headers[i]
		if header.Name != letters.HeaderResponse || !isEncryptedResponse(header.Value) {
			continue
		}

		topic, response, isDecrypted := k.decryptResponse(header.Value)
		if isDecrypted && isAdmin(topic) {
			header.Value = response
		} else {
			ok = false
		}
	}
	return ok
}
