package endtoend

import (
	"crypto/x509"
	"slices"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access/certtest"
)

func TestCertificateFindingEndsWithTheRenewal(t *testing.T) {
	t.Parallel()
	s := newSecureServer(t)
	awaitFinding := func(want bool) {
		t.Helper()
		soon(t, startTimeout, "the finding about the certificate comes or goes", func() bool {
			list, err := s.client.Findings(t.Context())
			return err == nil && want == slices.ContainsFunc(list.Findings, func(f openapi.Finding) bool { return f.Code == "certificate-expiry" })
		})
	}
	awaitFinding(false)

	// The certificate has been valid for an hour, so this is less than a sixth of its lifetime.
	ending := certtest.Template{Usage: x509.ExtKeyUsageServerAuth, NotAfter: time.Now().Add(11 * time.Minute)}
	s.servers.Issue(ending).Write(t, s.cert, s.key)
	awaitFinding(true)
	eventually(t, func() error { return s.logs.find("the server's certificate expires soon; renew it", &struct{}{}) })

	s.servers.Server().Write(t, s.cert, s.key)
	awaitFinding(false)
}
