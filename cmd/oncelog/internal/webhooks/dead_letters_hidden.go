package webhooks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/fanout"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/inventory"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// The server lists only the dead letters of a consumer that exists, and only from its current dead-letter topic. A
// command that changes either counts them first, so that it can say how many it has hidden.

const (
	// deadLetterCountTimeout keeps an unreadable dead-letter topic from holding up a change.
	deadLetterCountTimeout = 5 * time.Second
	// maxOrdinaryRecords is how many other records end the search for dead letters in a topic. Otherwise each deletion
	// would read its whole topic first.
	maxOrdinaryRecords = 100
)

// A DeadLetterCount is a number of open dead letters. The zero value means that there are none.
type DeadLetterCount struct {
	open       int
	mayBeShort bool // not all could be counted
}

func (c *DeadLetterCount) add(other DeadLetterCount) {
	c.open += other.open
	c.mayBeShort = c.mayBeShort || other.mayBeShort
}

// ReportHidden says that a change has hidden the dead letters, unless there are none. undo may be empty.
func (c *DeadLetterCount) ReportHidden(std *cli.Stdio, change, undo string) {
	hidden := cli.Pluralize(c.open, "open dead letter", "open dead letters")
	switch {
	case c.mayBeShort && c.open == 0:
		hidden = "any open dead letters, which could not be counted"
	case c.mayBeShort:
		hidden = "at least " + hidden
	case c.open == 0:
		return
	}

	if undo != "" {
		undo = "; to undo that, " + undo
	}
	fmt.Fprintf(std.Err, "oncelog: %s has hidden %s%s\n", change, hidden, undo)
}

// countDeadLetters counts a consumer's open dead letters, and returns their topic too.
func countDeadLetters(
	ctx context.Context, client *producer.Client, topic, consumer string,
) (count DeadLetterCount, deadLetterTopic string) {
	ctx, cancel := context.WithTimeout(ctx, deadLetterCountTimeout)
	defer cancel()

	list, err := client.DeadLetters(ctx, topic, consumer, producer.DeadLetterQuery{Page: producer.Page{Limit: 1}})
	if err != nil {
		return DeadLetterCount{mayBeShort: true}, ""
	}
	return DeadLetterCount{open: list.Open, mayBeShort: !list.Complete}, cli.StringOrEmpty(list.DeadLetterTopic)
}

// prepareHiddenDeadLettersReport is called before a push gets the dead-letter topic newTopic, which is "" for none. The
// caller calls report once the change has succeeded.
func prepareHiddenDeadLettersReport(
	ctx context.Context, client *producer.Client, before *openapi.Push, newTopic string,
) (report func(*cli.Stdio)) {
	oldTopic := cli.StringOrEmpty(before.DeadLetterTopic)
	if oldTopic == "" || oldTopic == newTopic {
		return func(*cli.Stdio) {}
	}

	count, _ := countDeadLetters(ctx, client, before.Topic, before.Consumer)
	return func(std *cli.Stdio) {
		count.ReportHidden(std, "changing the dead-letter topic", "update the push with --dead-letter-topic="+oldTopic)
	}
}

// CountDeadLettersOfTopic counts the open dead letters that depend on a topic: those of its consumers, and those that
// the consumers of other topics keep in it.
func CountDeadLettersOfTopic(ctx context.Context, client *producer.Client, topic string) (total DeadLetterCount) {
	ctx, cancel := context.WithTimeout(ctx, deadLetterCountTimeout)
	defer cancel()

	// The reader below would keep retrying a server that is down, and delay the command's error.
	if _, err := client.Topic(ctx, topic); err != nil {
		return DeadLetterCount{mayBeShort: true}
	}

	origins, originsErr := findOriginsOfDeadLetters(ctx, client, topic)
	if errors.Is(originsErr, producer.CodeForbidden) {
		// The caller may only write. It can delete nothing but a stream, and no dead letters are ever shown to it.
		return DeadLetterCount{}
	}
	origins[topic] = true

	consumers, consumersErr := fanout.Map(ctx, slices.Sorted(maps.Keys(origins)),
		func(origin string) ([]openapi.ConsumerSummary, error) {
			list, err := inventory.Consumers(ctx, client, origin)
			if errors.Is(err, producer.CodeUnknownTopic) {
				return nil, nil
			}
			return list, err
		})

	counts, countsErr := fanout.Map(ctx, slices.Concat(consumers...), func(c openapi.ConsumerSummary) (DeadLetterCount, error) {
		count, deadLetterTopic := countDeadLetters(ctx, client, c.Topic, c.Name)
		if c.Topic != topic && deadLetterTopic != topic {
			return DeadLetterCount{mayBeShort: count.mayBeShort && deadLetterTopic == ""}, nil
		}
		return count, nil
	})

	total.mayBeShort = cmp.Or(originsErr, consumersErr, countsErr) != nil
	for _, count := range counts {
		total.add(count)
	}
	return total
}

// findOriginsOfDeadLetters returns the names of the topics whose dead letters are stored in a topic. After an error, it
// returns those that it has found so far.
func findOriginsOfDeadLetters(ctx context.Context, client *producer.Client, topic string) (map[string]bool, error) {
	origins, ordinary := map[string]bool{}, 0
	for record, err := range client.ReadTopic(topic, producer.Read{Offset: producer.Earliest}).Records(ctx) {
		if err != nil {
			return origins, err
		}

		i := slices.IndexFunc(record.Headers, func(h producer.Header) bool { return h.Name == "oncelog-origin" })
		if i >= 0 {
			origin, _, _ := strings.Cut(record.Headers[i].Value, "/")
			origins[origin] = true
		} else if ordinary++; ordinary == maxOrdinaryRecords {
			break
		}
	}
	return origins, nil
}
