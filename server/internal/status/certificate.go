package status

import (
	"crypto/x509"
	"log/slog"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
)

const (
	// A certificate is overdue for renewal in the last sixth of its lifetime, but at most maxCertificateNotice
	// before it expires. ACME clients renew when a third is left, so a fixed period would keep warning about
	// short-lived certificates whose renewal works.
	certificateNoticeDivisor = 6
	maxCertificateNotice     = 14 * 24 * time.Hour
	// certificateLogInterval is how often the log repeats its warning about a certificate.
	certificateLogInterval = 24 * time.Hour
	// shortCertificateValidity is the remaining validity below which a server mentions its certificate once at
	// startup, even if renewal is not overdue. The finding would leave an operator only a few hours to react.
	shortCertificateValidity = 24 * time.Hour
)

// WatchCertificate returns a Part that raises a finding, and logs a warning, while the server's certificate is
// not valid or is overdue for renewal. current returns the certificate in use, or nil without TLS.
func WatchCertificate(current func() *x509.Certificate, log *slog.Logger) Part {
	return Part{Findings: (&certificateWatcher{current: current, log: log}).findings}
}

// A certificateWatcher remembers what it has logged. It needs no lock, because the monitor takes one sample at a
// time.
type certificateWatcher struct {
	current func() *x509.Certificate
	log     *slog.Logger

	started  bool
	logged   string // the sentence of the finding that was logged last
	loggedAt time.Time
}

func (w *certificateWatcher) findings(now time.Time) []openapi.Finding {
	cert := w.current()
	atStartup := !w.started
	w.started = true
	if cert == nil {
		return nil
	}

	expires := slog.Time("expires", cert.NotAfter)
	f, applies := newCertificateFinding(cert, now)
	if !applies {
		if atStartup && cert.NotAfter.Sub(now) <= shortCertificateValidity {
			w.log.Warn("the server's certificate expires within a day; make sure that it is renewed automatically",
				expires)
		}
		return nil
	}

	if f.Sentence != w.logged || now.Sub(w.loggedAt) >= certificateLogInterval {
		w.logged, w.loggedAt = f.Sentence, now
		switch {
		case now.Before(cert.NotBefore):
			w.log.Error("the server's certificate is not valid yet; check the clock, or replace the certificate",
				slog.Time("begins", cert.NotBefore))
		case f.Level == LevelTrouble:
			w.log.Error("the server's certificate has expired, so clients refuse to connect; renew it", expires)
		default:
			w.log.Warn("the server's certificate expires soon; renew it", expires)
		}
	}

	return []openapi.Finding{f}
}

// newCertificateFinding returns the finding about a certificate's validity, and reports whether it applies.
func newCertificateFinding(cert *x509.Certificate, now time.Time) (f openapi.Finding, applies bool) {
	if now.Before(cert.NotBefore) {
		return openapi.Finding{
			Level:    LevelTrouble,
			Code:     CodeCertificate,
			Sentence: "The server's certificate is not valid before " + codec.FormatTime(cert.NotBefore) + ".",
			Advice: "Check this machine's clock. If it is right, clients refuse to connect until then, so put a " +
				"valid certificate into the files that --tls-cert and --tls-key name. No restart is needed.",
		}, true
	}

	since := cert.NotAfter.Add(-min(cert.NotAfter.Sub(cert.NotBefore)/certificateNoticeDivisor, maxCertificateNotice))
	f = openapi.Finding{
		Level:    LevelAttention,
		Code:     CodeCertificate,
		Since:    codec.FormatTime(since),
		Sentence: "The server's certificate expires at " + codec.FormatTime(cert.NotAfter) + ".",
		Advice: "Renew it, and replace the files that --tls-cert and --tls-key name. " +
			"The server loads them without a restart. " +
			"If you have replaced them already, the server's log says why it could not load them.",
	}
	if now.After(cert.NotAfter) {
		f.Level = LevelTrouble
		f.Sentence = "The server's certificate expired at " + codec.FormatTime(cert.NotAfter) +
			", so clients refuse to connect."
	}
	return f, !now.Before(since)
}
