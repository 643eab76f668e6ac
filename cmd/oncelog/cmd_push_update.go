package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

type pushUpdateCmd struct {
	consumerName
	Target          *string        `arg:"" optional:"" help:"A new URL to post each record to."`
	SecretFile      string         `placeholder:"FILE" help:"File with the secret to sign with, or with two lines while you change it. - is standard input."`
	Preset          *string        `enum:"standard,stripe,github,shopify,slack" placeholder:"SENDER" help:"How to sign the requests: one of ${enum}."`
	HeaderFile      string         `placeholder:"FILE" help:"File with headers to add or replace, one on each line. Other headers stay, unless you add --clear headers."`
	ForwardHeaders  []string       `placeholder:"NAME" help:"Headers of the record to send along, instead of those named so far."`
	Filter          []string       `sep:"none" placeholder:"PLACE=TEXT" help:"Send only records that have TEXT in PLACE. The flags together replace the whole filter."`
	Timeout         *time.Duration `placeholder:"TIME" help:"How long to wait for an answer."`
	MaxDelay        *time.Duration `placeholder:"TIME" help:"The longest wait before a retry."`
	DeadLetterTopic *string        `placeholder:"TOPIC" help:"The topic that takes a copy of each record that keeps failing."`
	MaxAttempts     *int           `placeholder:"N" help:"How many failures make a record a dead letter."`
	Concurrency     *int           `placeholder:"N" help:"How many requests may be under way at once, from 1 to 64."`
	Rate            *rate          `placeholder:"N[/UNIT]" help:"The most requests that start in a second, such as 20, or in another time, such as 100/m."`
	Clear           []string       `placeholder:"SETTING" help:"Settings to remove, or to reset to their defaults: secret, headers, or the name of a flag, such as rate or dead-letter-topic."`
	output
	remote
}

func (pushUpdateCmd) Help() string {
	return `Changes only what you give, and keeps all other settings. oncelog push set --help explains them.

The stored headers never follow the push to a URL with another scheme, host or port. Give them again with --header-file, or add --clear headers. A token with topic prefixes must do the same for the signing secret.`
}

// pushMembers has the member of the API for each flag that --clear can name.
var pushMembers = map[string]string{
	"secret-file": "secrets", "preset": "preset", "header-file": "headers", "forward-headers": "forwardHeaders", "filter": "filter",
	"timeout": "timeoutMs", "max-delay": "maxDelayMs", "dead-letter-topic": "deadLetterTopic", "max-attempts": "maxAttempts",
	"concurrency": "concurrency", "rate": "rate",
}

func (c *pushUpdateCmd) Run(ctx context.Context, std *stdio, command *kong.Context, client *producer.Client) error {
	cleared, err := clearedMembers(command, c.Clear, pushMembers)
	if err != nil {
		return err
	}
	if c.Target == nil && len(cleared) == 0 && !givesAny(command, pushMembers) {
		return errNoChange
	}
	if c.DeadLetterTopic != nil && *c.DeadLetterTopic == "" { // as from an empty variable in a script
		return &usageError{errors.New("--dead-letter-topic is empty; to remove it, use --clear dead-letter-topic")}
	}
	before, err := client.Push(ctx, c.Topic, c.Consumer)
	if err != nil {
		return err
	}
	change, err := c.change(std, &before)
	if err != nil {
		return err
	}
	if i := slices.Index(cleared, "headers"); i >= 0 && change.Headers != nil {
		cleared = slices.Delete(cleared, i, i+1)
		removeOthers(change.Headers, before.HeaderNames)
	}
	p, err := client.UpdatePush(ctx, c.Topic, c.Consumer, change, cleared...)
	if err != nil {
		return err
	}
	if c.Concurrency != nil {
		warnOfNoOrder(ctx, std, client, &p)
	}
	remindOfPause(std, &p)
	return c.writePush(std, &p, nil)
}

// change returns what the flags set.
func (c *pushUpdateCmd) change(std *stdio, before *openapi.Push) (openapi.UpdatePushRequest, error) {
	files := sending{SecretFile: c.SecretFile, Preset: before.Preset, HeaderFile: c.HeaderFile, Filter: c.Filter}
	if c.Preset != nil {
		files.Preset = *c.Preset
	}
	read, err := files.request(std, "")
	if err != nil {
		return openapi.UpdatePushRequest{}, err
	}
	change := openapi.UpdatePushRequest{
		URL: c.Target, Preset: c.Preset, ForwardHeaders: c.ForwardHeaders, TimeoutMs: milliseconds(c.Timeout), MaxDelayMs: milliseconds(c.MaxDelay),
		DeadLetterTopic: c.DeadLetterTopic, MaxAttempts: c.MaxAttempts, Concurrency: c.Concurrency, Rate: (*float64)(c.Rate),
	}
	if c.SecretFile != "" {
		change.Secrets = read.Secrets
	}
	if c.HeaderFile != "" {
		change.Headers = asChange(read.Headers)
	}
	if c.Filter != nil {
		if change.Filter = asChange(read.Filter); before.Filter != nil {
			removeOthers(change.Filter, slices.Collect(maps.Keys(*before.Filter)))
		}
	}
	return change, nil
}

// asChange returns a change that sets the members.
func asChange[V any](members map[string]V) map[string]*V {
	change := map[string]*V{}
	for name, value := range members {
		change[name] = &value
	}
	return change
}

// removeOthers makes a change remove those stored members that it does not set.
func removeOthers[V any](change map[string]*V, stored []string) {
	for _, name := range stored {
		if change[name] == nil {
			change[name] = nil
		}
	}
}

var errNoChange = &usageError{errors.New("nothing to change; give the flag of a setting, or --clear with its name")}

// givesAny reports whether the command line has the flag of one of the settings.
func givesAny(command *kong.Context, members map[string]string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(members)), func(flag string) bool { return isGiven(command, flag) })
}

// clearedMembers returns the members of the API that --clear names. members has them by the names of their flags.
func clearedMembers(command *kong.Context, names []string, members map[string]string) (cleared []string, err error) {
	shortNames := map[string]string{"secret": "secret-file", "secrets": "secret-file", "headers": "header-file"}
	for _, name := range names {
		flag := strings.TrimPrefix(strings.TrimSpace(name), "--")
		if long, ok := shortNames[flag]; ok {
			flag = long
		}
		switch member, known := members[flag]; {
		case !known:
			return nil, &usageError{fmt.Errorf("--clear cannot clear %q; it takes %s", name, strings.Join(slices.Sorted(maps.Keys(members)), ", "))}
		case isGiven(command, flag) && flag != "header-file":
			return nil, &usageError{fmt.Errorf("give either --%s or --clear %s, not both", flag, name)}
		case !slices.Contains(cleared, member):
			cleared = append(cleared, member)
		}
	}
	return cleared, nil
}
