package access_test

import (
	"net/http"
	"os"
	"regexp"
	"testing"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/jwt/jwttest"
)

func TestGuidesGrantForClerkRefusesPendingSessions(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../docs/jwt.md")
	if err != nil {
		t.Fatal(err)
	}

	grant := shopGrant("produce")
	row := regexp.MustCompile(`(?m)^\| Clerk \|.*`).Find(guide)
	for _, condition := range regexp.MustCompile("`(\\w+=[^`]+)`").FindAllSubmatch(row, -1) {
		grant.JWT.Require = append(grant.JWT.Require, string(condition[1]))
	}
	e := newEnv(t)
	e.allowJWTs(grant)

	session := func(status string) *http.Request {
		claims := jwttest.Claims("shop", "anna").With(jwttest.Fields{"azp": "https://shop.example", "sts": status})
		return bearer(shopKey.Sign(claims))
	}
	e.authenticate(session("active"))
	e.wantRefused(session("pending"), access.CodeUnauthenticated)
}
