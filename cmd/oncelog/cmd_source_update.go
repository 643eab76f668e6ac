package main

import (
	"cmp"
	"context"

	"github.com/alecthomas/kong"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

type sourceUpdateCmd struct {
	Topic      string  `arg:"" help:"The topic."`
	Preset     *string `enum:"standard,stripe,github,shopify,slack,twilio,hmac,token" placeholder:"SENDER" help:"One of ${enum}."`
	SecretFile string  `placeholder:"FILE" help:"File with the sender's secret; - reads standard input. To change the secret, put the new and the old one in the file, each on a line."`
	sourceFlags
	Clear []string `placeholder:"SETTING" help:"Settings to remove, or to reset to their defaults, by the names of their flags, such as key-from."`
	output
	remote
}

func (sourceUpdateCmd) Help() string {
	return `Changes only what you give, and keeps all other settings. A default applies only after --clear.`
}

// sourceMembers has the member of the API for each flag that --clear can name.
var sourceMembers = map[string]string{
	"idempotency-key-from": "idempotencyKeyFrom", "key-from": "keyFrom", "missing-key": "missingKey", "keep-headers": "keepHeaders",
	"public-url": "publicUrl", "header": "header", "prefix": "prefix", "encoding": "encoding", "hash": "hash", "signed": "signed",
	"timestamp-from": "timestampFrom", "verify-token": "verifyToken",
}

func (c *sourceUpdateCmd) Run(ctx context.Context, std *stdio, command *kong.Context, client *producer.Client) error {
	cleared, err := clearedMembers(command, c.Clear, sourceMembers)
	if err = cmp.Or(err, c.checkPlaces()); err != nil {
		return err
	}
	if c.Preset == nil && c.SecretFile == "" && len(cleared) == 0 && !givesAny(command, sourceMembers) {
		return errNoChange
	}
	change := openapi.UpdateSourceRequest{
		Preset: c.Preset, IdempotencyKeyFrom: ifGiven(c.IdempotencyKeyFrom), KeyFrom: ifGiven(c.KeyFrom), MissingKey: ifGiven(c.MissingKey),
		KeepHeaders: c.KeepHeaders, PublicURL: ifGiven(c.PublicURL), Header: ifGiven(c.Header), Prefix: ifGiven(c.Prefix),
		Encoding: ifGiven(c.Encoding), Hash: ifGiven(c.Hash), Signed: ifGiven(c.Signed), TimestampFrom: ifGiven(c.TimestampFrom),
		VerifyToken: ifGiven(c.VerifyToken),
	}
	if c.SecretFile != "" {
		before, err := client.Source(ctx, c.Topic) // the preset says what a secret looks like
		if err != nil {
			return err
		}
		if change.Secrets, err = readSecrets(std, c.SecretFile, cmp.Or(textOf(c.Preset), before.Preset)); err != nil {
			return err
		}
	}
	source, err := client.UpdateSource(ctx, c.Topic, change, cleared...)
	if err != nil {
		return withPlaceFlags(err)
	}
	return c.writeSource(std, &source)
}

// ifGiven returns nil for the value of a flag that is absent.
func ifGiven(value string) *string {
	if value == "" {
		return nil
	}
	return &value
}
