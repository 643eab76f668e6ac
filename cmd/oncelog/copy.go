package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/transfer"
)

type copyCmd struct {
	From        string   `arg:"" help:"URL of the server to copy from."`
	To          string   `arg:"" help:"URL of the server to copy to."`
	Topics      []string `arg:"" optional:"" name:"topic" help:"The topics. Default: all."`
	ToTokenFile string   `placeholder:"FILE" help:"File with the token for <to>. Default: both servers get the same token."`
	retrying
	credentials
}

func (copyCmd) Help() string {
	return `Copies the records that <from> has when the command starts. They keep their partition, order, key, value, headers and timestamp. Topics that <to> lacks are created with the same settings.

Run it again to copy what has come since, or if it was interrupted or killed. It goes on where it stopped, and copies no record twice. <from> remembers how far it got, as the position of the consumer copy-ID, where ID is that of the topic in <to>. If one of the servers was restored from a backup since, or the topic was copied in the other direction, it asks you where to go on.

This relies on two things: nothing else writes to these topics in <to> until the last run is done; and a copy that was killed is run again before <to> forgets idempotency keys (7 days, unless set otherwise) or gets its first access token.

It needs the scope consume for <from>, and for <to> produce and consume, or admin if it has to create topics.`
}

func (c *copyCmd) Run(ctx context.Context, std *stdio) (err error) {
	c.outage = &outage{out: std.err}
	copier := transfer.Copier{From: c.From, To: c.To, Retry: c.retry}
	server := remote{URL: c.From, credentials: c.credentials}
	if copier.Source, err = server.client(); err != nil {
		return err
	}
	server.URL, server.TokenFile = c.To, cmp.Or(c.ToTokenFile, c.TokenFile)
	if copier.Target, err = server.client(); err != nil {
		return err
	}
	var work []transfer.Partition
	if err := c.retry(ctx, func() error {
		work, err = copier.Plan(ctx, c.Topics...)
		return err
	}); err != nil {
		return err
	}
	bar := newCounter(std, "offsets")
	copied, err := copier.Run(ctx, work, bar.set)
	bar.end()
	fmt.Fprintln(std.err, counted(copied, "record", "records"), "copied")
	for _, p := range work {
		if p.Trimmed {
			fmt.Fprintf(std.err, "%s/%d: records may be missing in the copy, because %s deleted them before their turn\n", p.Topic, p.Number, c.From)
		}
	}
	if ctx.Err() != nil {
		return errors.New("interrupted; the same command goes on from here")
	}
	return err
}
