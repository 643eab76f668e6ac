// Package produce implements "oncelog produce", which appends standard input to a topic.
//
// Start reading at [Cmd.Run]. feed.go reads the input. delivery.go sends it through an idempotent producer, and
// idempotency_keys.go sends it with a key for each record instead.
// refusals.go names the lines that the server then refuses.
package produce
