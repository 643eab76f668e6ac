// Package webhook implements inbound and outbound webhooks. A source lets a topic accept one sender's signed
// webhooks. A push is a consumer that the server runs itself, and that posts each record to a target URL. The
// package works with a [store.Engine] and plain headers and bytes; package server adds the HTTP routes.
//
// This package is an implementation detail of oncelog, and can change in any release.
//
// A [Service] stores sources and pushes as settings of their topics ([store.Settings]), with the secrets
// encrypted by a [Key]. Each server watches the settings, and derives from them which requests it accepts and
// which push workers it runs. A restarted server, a promoted standby and a second gateway therefore all behave
// the same way.
//
// Dead letters are ordinary records in a dead-letter topic. A setting records which of them were resent or
// dismissed. A record's story (delivery trace) is not stored, but derived from the dead letters, the settings
// and the consumers' committed offsets.
//
// Start reading at service.go and settings_cache.go. The main paths are in these files:
//
//   - source_intake.go verifies an inbound webhook and turns it into records.
//   - pushes.go configures pushes, and push_workers.go runs them.
//   - dead_letters.go and resend.go list, dismiss and resend dead letters, and retry.go retries those of workers.
//   - story.go builds the delivery trace of a record.
//   - findings.go, incidents.go and package internal/outages produce the alerts of the status page.
//
// Package signature implements the senders' signature schemes, and package push implements delivery.
package webhook
