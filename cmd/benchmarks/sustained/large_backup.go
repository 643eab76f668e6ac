package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// backUpDeleteAndRestore needs room for only two copies of the data. The server keeps its copy for a backup until the
// download ends. So the download is held back while the topic is deleted, and then goes straight into the restore.
func (l *largeStore) backUpDeleteAndRestore(ctx context.Context) error {
	before, err := l.server.count(ctx)
	if err != nil {
		return err
	}

	download := startHeldDownload(ctx, l.server.client)
	defer download.close()
	err = l.watchServer(ctx, "backup", func(p *phase) error {
		return l.writeDuring(ctx, p, l.backupRate, func(ctx context.Context) error {
			size, err := download.awaitCopy(ctx)
			if err != nil {
				return err
			}
			p.print("the server's copy of %.0f MiB was ready after %.1f s", inMiB(size), p.seconds())
			return nil
		})
	})
	if err != nil {
		return err
	}

	if err := l.watchServer(ctx, "delete", func(p *phase) error { return l.deleteTopic(ctx, p) }); err != nil {
		return err
	}

	restored := l.server.dir + "-restored"
	if err := l.restore(ctx, download.release(), restored); err != nil {
		return err
	}
	if err := l.server.remove(ctx); err != nil {
		return err
	}
	l.server.dir = restored
	return l.startCold(ctx, "restored", before)
}

// deleteTopic asks for tidying at once. The wait for the next automatic pass would add up to a minute at random.
func (l *largeStore) deleteTopic(ctx context.Context, p *phase) error {
	ctx, cancel := context.WithTimeout(ctx, l.deletionFor)
	defer cancel()

	before, err := p.dataFileUsage()
	if err != nil {
		return err
	}
	if err := l.server.client.DeleteTopic(ctx, topic); err != nil {
		return err
	}

	// An empty store keeps some room to grow into.
	returnable := before.allocated - 80*mib
	stopTidying := startBackground(ctx, l.server.client.Tidy)
	for _, percent := range []int64{10, 50, 98} {
		err := poll(ctx, 50*time.Millisecond, func() (bool, error) {
			now, err := p.dataFileUsage()
			return before.allocated-now.allocated >= returnable*percent/100, err
		})
		if err != nil {
			return errors.Join(fmt.Errorf("wait for %d %% of the space: %w", percent, err), stopTidying())
		}
		p.print("%d %% of the space was back after %.1f s", percent, p.seconds())
	}
	return stopTidying()
}

func (l *largeStore) restore(ctx context.Context, backup io.Reader, dir string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var output bytes.Buffer
	cmd := oncelogCommand(ctx, l.server.program, "restore", "-", dir)
	cmd.Stdout, cmd.Stderr = &output, &output
	input, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}

	restoring := &phase{name: "restore", pid: cmd.Process.Pid, dir: dir}
	return restoring.watch(ctx, func(p *phase) error {
		if err := l.server.limit.add(p.pid); err != nil {
			return err
		}

		size, copyErr := io.Copy(input, backup)
		p.print("downloaded %.0f MiB in %.1f s; the check follows", inMiB(size), p.seconds())
		if err := errors.Join(copyErr, input.Close(), cmd.Wait()); err != nil {
			return fmt.Errorf("%w\n%s", err, &output)
		}
		return nil
	})
}
