package main

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
)

// markInterval is how often a server makes sure that its store shows that it has tokens. It also limits each attempt.
const markInterval = time.Second

// guardStore fails if the server would serve a store that has had tokens to everybody. Otherwise it keeps the store
// marked while the server has tokens, until stop is called.
//
// A gateway does neither. Its cluster has its own access control, and may serve other gateways that need no tokens.
func (c *serveCmd) guardStore(
	ctx context.Context, control *access.Control, st store.Engine, log *slog.Logger,
) (stop func(), err error) {
	if len(c.Kafka) > 0 {
		return func() {}, nil
	}

	all, _, err := st.Settings(store.Peek(context.WithoutCancel(ctx)))
	if err != nil {
		return nil, fmt.Errorf("find out whether the store has had tokens: %w", err)
	}
	if err := c.refuseLostTokens(control, all); err != nil {
		return nil, err
	}
	return keepStoreMarked(ctx, control, st, log), nil
}

// refuseLostTokens fails if the server has no tokens, but the settings of its store show that it once had some.
func (c *serveCmd) refuseLostTokens(control *access.Control, settings []store.Setting) error {
	if !control.Anonymous() || c.Insecure || !access.HasMark(settings) {
		return nil
	}
	return &cli.UsageError{Err: fmt.Errorf("this store has had tokens, but %s is missing: restore that file, "+
		"name it with --access-file, or make new tokens with oncelog token create, "+
		"with their old --name, and with --own-keys if they had it or were made before 0.26; "+
		"to serve without access control, say --insecure", c.tokenFilePath(c.Data))}
}

// keepStoreMarked calls [access.Control.MarkStore] at once, then regularly, and a last time when stop is called.
func keepStoreMarked(ctx context.Context, control *access.Control, st store.Engine, log *slog.Logger) (stop func()) {
	hasFailed := false
	mark := func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), markInterval)
		defer cancel()

		err := control.MarkStore(ctx, st)
		if err != nil && !hasFailed {
			log.WarnContext(ctx, "cannot yet save in the store that it has tokens", slog.Any("error", err))
		}
		hasFailed = err != nil
	}

	stopping, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			mark()
			select {
			case <-stopping:
				return
			case <-time.After(markInterval):
			}
		}
	}()

	return func() {
		close(stopping)
		<-done
		mark()
	}
}
