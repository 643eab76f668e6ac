package search_test

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/search"
)

// BenchmarkAddress searches ASCII records for an address that they do not have.
func BenchmarkAddress(b *testing.B) {
	const event = `{"id":"evt_1041","type":"invoice.paid","customer":"cus_1041","email":"bert1041@example.org","total":1200}`
	for _, c := range []struct{ name, record string }{
		{"short", event},
		{"long", strings.Repeat(event, 20)},
		{"links", strings.Repeat(event+`{"url":"https://example.org/pay?id=17&lang=en&step=2"}`, 10)},
		{"escapes", strings.Repeat(event+`{"note":"line\nline","at":"03:04:05+01:00","url":"/a%20b?x=1\u0026y=2"}`, 10)},
		{"form", strings.Repeat("token=abc123&user_name=bert&email=bert%40example.org&text=hello+there&", 10)},
		{
			"html",
			strings.Repeat(`<p>Thank you for your order of tea &amp; jam.&nbsp;It&#39;s on its way, and will be with you by Friday at the latest.</p>`, 20),
		},
		{
			"french",
			strings.Repeat(`<p>Votre commande a &eacute;t&eacute; exp&eacute;di&eacute;e, et vous sera remise vendredi au plus tard. Merci de votre confiance.</p>`, 20),
		},
	} {
		b.Run(c.name, func(b *testing.B) {
			text, record := search.New("anna@example.org"), []byte(c.record)
			b.SetBytes(int64(len(record)))
			for b.Loop() {
				if text.In(record) {
					b.Fatal("In = true, want false")
				}
			}
		})
	}
}
