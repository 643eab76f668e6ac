package status

import (
	"crypto/x509"
	"log/slog"
	"strings"
	"testing"
	"time"
)

const oneDay = 24 * time.Hour

var issuedAt = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func certificateValidFor(lifetime time.Duration) *x509.Certificate {
	return &x509.Certificate{NotBefore: issuedAt, NotAfter: issuedAt.Add(lifetime)}
}

func TestCertificateIsOverdueInTheLastSixthOfItsLifetime(t *testing.T) {
	t.Parallel()
	for lifetime, notice := range map[time.Duration]time.Duration{
		12 * time.Hour: 2 * time.Hour, 6 * oneDay: oneDay, 45 * oneDay: 180 * time.Hour, 90 * oneDay: 14 * oneDay,
		3650 * oneDay: 14 * oneDay,
	} {
		cert := certificateValidFor(lifetime)
		for left, want := range map[time.Duration]string{
			lifetime + time.Second: LevelTrouble, lifetime: "",
			lifetime / 3: "", notice + time.Second: "", notice: LevelAttention, 0: LevelAttention, -time.Second: LevelTrouble,
		} {
			got := ""
			if f, overdue := newCertificateFinding(cert, cert.NotAfter.Add(-left)); overdue {
				got = f.Level
			}
			if got != want {
				t.Errorf("with %v of %v left, the level is %q, want %q", left, lifetime, got, want)
			}
		}
	}
}

func TestCertificateIsLoggedOnChangesAndDaily(t *testing.T) {
	t.Parallel()
	type step struct {
		age, lifetime time.Duration
		findings      int
		logged        string
	}

	for name, steps := range map[string][]step{
		"not renewed in time": {
			{0, 90 * oneDay, 0, ""},
			{80 * oneDay, 90 * oneDay, 1, "expires soon"},
			{80*oneDay + time.Hour, 90 * oneDay, 1, ""},
			{90 * oneDay, 90 * oneDay, 1, "expires soon"},
			{90*oneDay + time.Second, 90 * oneDay, 1, "has expired"},
			{91 * oneDay, 180 * oneDay, 0, ""},
		},
		"installed too early": {
			{-2 * time.Hour, 90 * oneDay, 1, "not valid yet"},
			{-time.Hour, 90 * oneDay, 1, ""},
			{0, 90 * oneDay, 0, ""},
		},
		"valid for one day": {
			{time.Hour, oneDay, 0, "within a day"}, {16 * time.Hour, oneDay, 0, ""}, {17 * time.Hour, 40 * time.Hour, 0, ""},
		},
	} {
		var log strings.Builder
		var cert *x509.Certificate
		part := WatchCertificate(func() *x509.Certificate { return cert }, slog.New(slog.NewTextHandler(&log, nil)))
		for _, s := range steps {
			log.Reset()
			cert = certificateValidFor(s.lifetime)
			findings := part.Findings(issuedAt.Add(s.age))
			if len(findings) != s.findings {
				t.Errorf("%s, %+v: got the findings %+v, want %d", name, s, findings, s.findings)
			}
			if (log.Len() == 0) != (s.logged == "") || !strings.Contains(log.String(), s.logged) {
				t.Errorf("%s, %+v: the log has %q, want %q", name, s, &log, s.logged)
			}
		}
	}
}
