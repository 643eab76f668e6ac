// Package server is oncelog's HTTP server. It implements the API of package openapi with any
// [store.Engine].
//
// [Server.Listen] serves it on a socket. A Server is also a plain [net/http.Handler].
//
// This package has the routes, in routes.go, and their handlers. A handler decodes the whole request,
// calls the engine, and answers or returns an error. A refused request has changed nothing. A successful
// append is answered only after the engine has confirmed that the batch is durable. Reads are complete
// before the first byte of the answer is sent, so a slow client never blocks the engine.
//
// All else is in the packages below it:
//
//   - access authenticates callers. A request's context ends when its caller's rights do.
//   - webhook verifies signed webhooks, pushes records to URLs, and keeps track of dead letters.
//   - search finds a text in a record. The command line uses it, too.
//   - internal/conns serves the socket, and decides who gets a connection.
//   - internal/request checks the rule of the route, reads bodies, limits memory and time, and logs.
//   - internal/intake turns a sender's body into records, by the rules of a query or a source.
//   - internal/codec turns bodies into batches, and records into answers.
//   - internal/match decides which records a read, an export or a push selects.
//   - internal/durable offers topics through the Durable Streams protocol.
//   - internal/place finds idempotency keys and headers in the requests of senders such as webhooks.
//   - internal/problem turns errors into problems (RFC 9457).
//   - internal/status makes the findings and events of the status page, and the metrics.
//
// net/http cannot distinguish a client that has only closed its sending side from one that has
// disconnected. Such a client gets no answer, and its append may or may not be stored. A retry
// shows which.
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
