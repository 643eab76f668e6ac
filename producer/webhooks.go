package producer

import (
	"context"
	"net/http"
	"slices"

	"github.com/oncelog/oncelog/openapi"
)

// PutSource sets the sender whose signed webhooks a topic accepts at /hooks/{topic}. It replaces all
// earlier settings of the source.
func (c *Client) PutSource(ctx context.Context, topic string, s openapi.SourceRequest) (openapi.Source, error) {
	return send[openapi.Source](ctx, c, http.MethodPut, path("topics", topic, "source"), s)
}

// Source describes a topic's source, with its last refusals. It fails with [CodeUnknownSource].
func (c *Client) Source(ctx context.Context, topic string) (openapi.Source, error) {
	return get[openapi.Source](ctx, c, path("topics", topic, "source"), nil)
}

// DeleteSource makes a topic refuse webhooks. Its records and the ids of its events are kept.
func (c *Client) DeleteSource(ctx context.Context, topic string) error {
	return c.remove(ctx, path("topics", topic, "source"))
}

// SourceEvent tells where the webhook with an event id is stored. It fails with [CodeUnknownKey].
func (c *Client) SourceEvent(ctx context.Context, topic, id string) (openapi.KeyResponse, error) {
	return get[openapi.KeyResponse](ctx, c, path("topics", topic, "source", "keys", id), nil)
}

func pushPath(topic, consumer string) string {
	return path("topics", topic, "consumers", consumer, "push")
}

// PutPush makes the server send a consumer's records to a URL. It replaces all earlier settings of the
// push, but keeps a pause. A concurrency above 1 needs the capability done. A server before release 0.8 refuses a rate.
func (c *Client) PutPush(ctx context.Context, topic, consumer string, p openapi.PushRequest) (openapi.Push, error) {
	switch {
	case p.Concurrency == nil:
	case *p.Concurrency == 1:
		p.Concurrency = nil // it is the default, and an older server would refuse the member
	case *p.Concurrency > 1:
		limits, err := c.Limits(ctx)
		if err != nil {
			return openapi.Push{}, err
		}
		if !slices.Contains(limits.Capabilities, "done") {
			return openapi.Push{}, &Error{
				Code: CodeUnsupported, Op: http.MethodPut + " " + pushPath(topic, consumer), Outcome: openapi.NotApplied,
				Detail: "the server lacks the capability done, which a concurrency above 1 needs; upgrade it to release 0.7 or later",
			}
		}
	}
	return send[openapi.Push](ctx, c, http.MethodPut, pushPath(topic, consumer), p)
}

// Push describes a push, with its progress and its last attempts. It fails with [CodeUnknownPush].
func (c *Client) Push(ctx context.Context, topic, consumer string) (openapi.Push, error) {
	return get[openapi.Push](ctx, c, pushPath(topic, consumer), nil)
}

// PausePush makes a push start no more requests.
func (c *Client) PausePush(ctx context.Context, topic, consumer string) (openapi.Push, error) {
	return send[openapi.Push](ctx, c, http.MethodPatch, pushPath(topic, consumer), openapi.PausePushRequest{Paused: true})
}

// ResumePush makes a push go on at once, whether it is paused or waits for a retry.
func (c *Client) ResumePush(ctx context.Context, topic, consumer string) (openapi.Push, error) {
	return send[openapi.Push](ctx, c, http.MethodPatch, pushPath(topic, consumer), openapi.PausePushRequest{})
}

// DeletePush ends a push. The consumer keeps its positions.
func (c *Client) DeletePush(ctx context.Context, topic, consumer string) error {
	return c.remove(ctx, pushPath(topic, consumer))
}
