package place_test

import (
	"net/http"

	"github.com/oncelog/oncelog/server/internal/place"
)

func keyOf(places []place.Place, h http.Header, body []byte) (string, error) {
	finder, err := place.NewKeyFinder(places, h, body)
	if err != nil {
		return "", err
	}
	return finder.Key(body)
}
