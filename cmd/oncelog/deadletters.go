package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/paging"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

type deadLettersCmd struct {
	List    deadLettersListCmd    `cmd:"" help:"List the records that a consumer has given up on, and that nobody has resent or dismissed."`
	Dismiss deadLettersDismissCmd `cmd:"" help:"Close dead letters without sending them."`
}

// recordPosition has the flags that name a record by where it is.
type recordPosition struct {
	Partition *int   `placeholder:"P" help:"The partition of the record in its own topic."`
	Offset    *int64 `placeholder:"N" help:"The offset of the record in its own topic."`
}

// given reports whether the flags name a record. It fails if they are incomplete or wrong.
func (p *recordPosition) given() (bool, error) {
	switch {
	case p.Partition == nil && p.Offset == nil:
		return false, nil
	case p.Partition == nil || p.Offset == nil:
		return false, errors.New("give both --partition and --offset, or neither")
	case *p.Partition < 0 || *p.Offset < 0:
		return false, errors.New("--partition and --offset must not be negative")
	}
	return true, nil
}

// letterChoice has the flags that choose one record or all open dead letters.
type letterChoice struct {
	All bool `help:"All open dead letters."`
	recordPosition
}

func (c *letterChoice) check() error {
	one, err := c.given()
	if err == nil && one == c.All {
		return errors.New("give either --all, or --partition and --offset")
	}
	return err
}

// openLetters returns all pages of a consumer's open dead letters as one.
func openLetters(ctx context.Context, client *producer.Client, c consumerName) (list openapi.DeadLetterList, err error) {
	complete := true
	items, err := paging.All(func(p producer.Page) (_ []openapi.DeadLetter, _ *string, err error) {
		list, err = client.DeadLetters(ctx, c.Topic, c.Consumer, p)
		complete = complete && list.Complete
		return list.Items, list.NextPageToken, err
	})
	list.Items, list.Complete = items, complete
	return list, err
}

const moreLetters = "more letters may be open, because the server has not read all of the dead-letter topic; the status page says why"

type deadLettersListCmd struct {
	consumerName
	output
	remote
}

func (c *deadLettersListCmd) Run(ctx context.Context, std *stdio, client *producer.Client) error {
	list, err := openLetters(ctx, client, c.consumerName)
	if err != nil {
		return err
	}
	if !list.Complete {
		fmt.Fprintln(std.err, "oncelog: "+moreLetters)
	}
	columns := "partition offset at id error answer"
	if slices.ContainsFunc(list.Items, func(l openapi.DeadLetter) bool { return l.Differs }) {
		columns += " differs"
		fmt.Fprintln(std.err, "oncelog: the record of a letter that differs is not at that offset, as after a copy from another server, so it cannot be resent")
	}
	return writeItems(std, c.output, list.Items, columns)
}

// textOf returns "" for null.
func textOf(member *string) string {
	if member == nil {
		return ""
	}
	return *member
}

type deadLettersDismissCmd struct {
	consumerName
	letterChoice
	output
	remote
}

func (c *deadLettersDismissCmd) Validate() error { return c.check() }

func (c *deadLettersDismissCmd) Run(ctx context.Context, std *stdio, client *producer.Client) (err error) {
	var out openapi.DismissResponse
	if c.All {
		out.Dismissed, err = client.DismissDeadLetters(ctx, c.Topic, c.Consumer)
	} else {
		out.Dismissed, err = client.DismissDeadLetter(ctx, c.Topic, c.Consumer, *c.Partition, *c.Offset)
	}
	if err != nil {
		return err
	}
	return writeItems(std, c.output, []openapi.DismissResponse{out}, "dismissed")
}
