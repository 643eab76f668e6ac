// Package webhook takes signed webhooks into topics, and pushes the records of consumers out again. It is
// written against [store.Engine] and plain headers and bytes; package server adds the routes.
//
// A [Service] keeps sources and pushes as settings of their topics ([store.Settings]), with the secrets sealed
// by a [Key]. Nothing else is stored: each server follows the settings, and derives from them which requests
// it accepts and which workers it runs. So a restart, a takeover and another gateway all behave alike.
//
// Dead letters are records. The settings add only which of them are closed, and a record's story is derived from
// those two and the consumers' positions.
//
// Package signature knows the senders, and package push has the worker.
package webhook
