// Package server is oncelog's HTTP server. It implements the API of package openapi on top of any
// [store.Engine].
//
// Create a server with [New], give it an engine with [Server.Serve], and serve it on a socket with
// [Server.Listen]. A Server is also a plain [net/http.Handler].
//
// Start reading at routes.go, which maps each route to its access rule and its handler, and continue with
// append.go and read.go. A handler decodes the whole request, calls the engine, and either writes a response or
// returns an error. A rejected request changes nothing. An append is acknowledged only after the engine has
// confirmed that the batch is durable. Each read from the engine completes before its records are sent, so a
// slow client never blocks the engine. The swag annotations on the handlers are the source of the OpenAPI
// document.
//
// The subpackages do the remaining work:
//
//   - access authenticates callers, and cancels a request's context when its token is revoked, expires or
//     changes.
//   - webhook verifies inbound webhooks, pushes records to URLs, and tracks dead letters.
//   - search finds a string in a record. The command line uses it too.
//   - internal/conns accepts connections, and shares the connection limit fairly among callers.
//   - internal/request enforces each route's access rule, reads bodies, limits memory and time, and logs
//     requests.
//   - internal/intake splits the body from a webhook sender or log shipper into records.
//   - internal/codec decodes request bodies into batches, and encodes records into responses.
//   - internal/match filters the records of a read, an export or a push.
//   - internal/durable serves topics through the Durable Streams protocol.
//   - internal/place extracts idempotency keys and headers from requests, with selectors such as body:/id.
//   - internal/problem converts errors into problem responses (RFC 9457).
//   - internal/status produces the alerts (findings) and events of the status page, and the metrics.
//   - internal/delivery monitors the progress of consumers.
//
// net/http cannot distinguish a client that has only closed its sending side from one that has disconnected.
// Such a client gets no response, and its append may or may not be stored. An idempotent retry resolves the
// outcome.
package server

//	@title			oncelog
//	@version		1
//	@description	Kafka's idempotent producer, over plain HTTP: an append-only, partitioned log where a retry never adds a record twice.
//	@description
//	@description	**Start with an `Idempotency-Key`.** Create a topic with `PUT /topics/orders`. Send any body to `POST /topics/orders/records`, with a header such as `Idempotency-Key: order-17`. If you get no answer, send the same request again: it is stored only once, and the repeat is answered with `"duplicate": true`. Read with `GET /topics/orders/records`. For a log shipper, `idempotencyKeyFrom` says where the idempotency key is.
//	@description
//	@description	**Webhooks go to `/hooks/{topic}`.** Set the sender's preset and secret with `PUT /topics/{topic}/source`. Each event is then verified, and stored once under the sender's event id. A push delivers the records to your application, in order and with retries.
//	@description
//	@description	**For a stream of records, number them instead.** Get a producer id with `POST /producers`, and number your records in each partition from 0. Send the number of a batch's first record as `baseSeq`; the answer has the `baseSeq` of the next batch as `nextSeq`. Send a batch, wait for its answer, and only then number the next one.
//	@description
//	@description	**If a batch gets no answer**, or one with `"retryable": true`, send exactly the same batch again, with the same `pid`, `epoch` and `baseSeq`, until you get an answer. If the batch was already stored, you get a 200 with `"duplicate": true` and its original offsets. An answer with `"retryable": false` is final: the same request will fail again.
//	@description
//	@description	**If an earlier batch is missing**, you get a 409 `out-of-order-sequence`. Send the missing records, starting at `expectedSeq`, and then the batch again.
//	@description
//	@description	**To continue after a crash, claim a name** with `PUT /producers/{producer}`. The answer has an id, a new epoch, and the `nextSeq` of each partition that the name has written to. A name keeps counting across epochs, so `nextSeq` says how many of your records are stored. In all partitions, batches of older epochs are then refused with `producer-fenced`.
//	@description
//	@description	**A plain producer**, which has no name, needs a higher epoch only after `producer-expired`, or to use its id again after a restart. It starts at sequence 0 in each epoch. A partition refuses the old epoch only once it has stored a batch of the new one.
//	@description
//	@description	Every error is a problem (RFC 9457) with a `code`; `/problems` has a page for each code. A successful append means that the records are on disk. Integers are at most 2^53 − 1.
//	@accept			json
//	@BasePath		/
//	@tag.name		records
//	@tag.description	Appending and reading records
//	@tag.name		topics
//	@tag.description	Topics and their configuration
//	@tag.name		webhooks
//	@tag.description	Signed webhooks into a topic, and pushes of its records to a URL
//	@tag.name		consumers
//	@tag.description	Consumers: workers that share a topic, and their positions
//	@tag.name		producers
//	@tag.description	Producer ids and the state of producers
//	@tag.name		partitions
//	@tag.description	Partitions, their segments and batches
//	@tag.name		snapshots
//	@tag.description	Snapshots of producer state
//	@tag.name		service
//	@tag.description	The server itself
