package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/alecthomas/kong"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/observe"
	"github.com/oncelog/oncelog/store/reorder"
	"github.com/oncelog/oncelog/store/repeat"
)

type serveCmd struct {
	Data       string `default:"./oncelog-data" placeholder:"DIR" help:"Data directory. Created if it is missing. Default ${default}."`
	Listen     string `default:"127.0.0.1:8080" placeholder:"ADDR" help:"Address to listen on. Port 0 picks a free port. Default ${default}."`
	ListenFile string `placeholder:"FILE" help:"Write the server's URL to this file when the server is ready."`

	ReorderWait      time.Duration `group:"Limits:" default:"100ms" placeholder:"TIME" help:"How long a batch that arrives early waits for the ones before it. 0s refuses it at once. Default ${default}."`
	MaxBodyBytes     byteSize      `group:"Limits:" default:"0" placeholder:"BYTES" help:"Largest request body, after decompression. Default: 16MiB, or less with under 512MiB of memory."`
	AutoCreateTopics int           `default:"0" placeholder:"N" help:"Create a missing topic with N partitions on its first append. Default 0: do not. oncelog produce and the Go client need the topic to exist."`
	CORSOrigin       []string      `name:"cors-origin" placeholder:"ORIGIN" help:"Allow web pages from this origin to use the API; * allows all. Can be repeated."`

	MaxStoreBytes     byteSize      `group:"Limits:" default:"0" placeholder:"BYTES" help:"Refuse appends when the store reaches this size. Default 0: no limit."`
	DiskReserve       byteSize      `group:"Limits:" default:"64MiB" placeholder:"BYTES" help:"Refuse appends when less than this is free on the disk. Default ${default}."`
	RetentionInterval time.Duration `group:"Limits:" default:"1s" placeholder:"TIME" help:"How often to delete old records and expire producers. Default ${default}."`
	QueueLength       int           `group:"Limits:" default:"4096" placeholder:"N" help:"Most appends in progress at a time. More are refused as overloaded. Default ${default}."`
	MaxProducers      int64         `group:"Limits:" default:"0" placeholder:"N" help:"Most producers to remember, counted in each partition. Those that were idle longest expire first. Consumers may have half as many positions. Default: as many as fit into a quarter of the memory."`
	RequestMemory     byteSize      `group:"Limits:" default:"0" placeholder:"BYTES" help:"Memory for requests in progress. More requests are refused as overloaded. Default: an eighth of the available memory, between 64MiB and 512MiB. It is raised if the largest body needs more."`
	MaxConnections    int           `group:"Limits:" default:"0" placeholder:"N" help:"Most connections. Beyond that, a new connection replaces one that has been idle for long. At most three quarters of the limit on open files. Default: as many as memory allows."`

	kafkaFlags  `group:"Kafka cluster:"`
	accessFlags `group:"Access:"`

	DrainDelay   time.Duration `group:"Stopping and logs:" default:"0s" placeholder:"TIME" help:"Before stopping, report draining at /readyz for this long, so that a load balancer notices. Default ${default}."`
	DrainTimeout time.Duration `group:"Stopping and logs:" default:"30s" placeholder:"TIME" help:"How long to finish requests when stopping. Default ${default}."`
	LogLevel     slog.Level    `group:"Stopping and logs:" default:"info" placeholder:"LEVEL" help:"debug, info, warn or error. Default ${default}."`
	LogFormat    string        `group:"Stopping and logs:" default:"auto" enum:"auto,json,text" placeholder:"FORMAT" help:"json or text. Default: text on a terminal, otherwise json."`
	LogSuccesses int           `group:"Stopping and logs:" default:"20" placeholder:"N" help:"Log at most N successful and N refused requests a second. Errors of the server are always logged. -1: no limit. Default ${default}."`
}

func (c *serveCmd) Validate() error {
	switch {
	case c.Data == "":
		return errors.New("--data is empty")
	case c.Listen == "":
		return errors.New("--listen is empty; give host:port, such as 127.0.0.1:8080")
	case c.ReorderWait < 0:
		return errors.New("--reorder-wait is negative")
	case c.AutoCreateTopics < 0 || c.AutoCreateTopics > store.MaxPartitions:
		return fmt.Errorf("--auto-create-topics must be from 0 to %d", store.MaxPartitions)
	case c.RetentionInterval <= 0:
		return errors.New("--retention-interval must be above 0s")
	case c.MaxProducers < 0:
		return errors.New("--max-producers is negative")
	case c.QueueLength < 1:
		return errors.New("--queue-length must be at least 1")
	case c.MaxConnections < 0:
		return errors.New("--max-connections is negative")
	case c.DrainTimeout <= 0 || c.DrainDelay < 0:
		return errors.New("--drain-timeout must be above 0s, and --drain-delay not negative")
	case c.LogSuccesses != -1 && c.LogSuccesses < 1:
		return errors.New("--log-successes must be at least 1, or -1 for no bound; --log-level warn logs failures alone")
	}
	return errors.Join(c.kafkaFlags.validate(), c.accessFlags.validate())
}

// heapFloor is the size in bytes of an allocation that is never touched, and so takes no memory.
// The garbage collector runs when the heap has doubled. Without this, the heap of a small server
// would double every few reads, which costs a quarter of their rate and a twelfth of that of
// appends.
const heapFloor = 64 << 20

// Run serves until ctx ends, and then stops without losing anything that was accepted. It listens
// before it opens the store: until then clients get not-ready instead of a refused connection.
func (c *serveCmd) Run(ctx context.Context, std *stdio, command *kong.Context) error {
	defer runtime.KeepAlive(make([]byte, heapFloor))
	// With garbage, the heap can take twice what is in use, and the system would kill the process. A third is
	// for what Go does not count: most of all, what the system keeps of connections.
	debug.SetMemoryLimit(memoryLimit()/3*2 + heapFloor)
	log, flushLog := newLogger(std, c.LogLevel, c.LogFormat)
	defer flushLog()
	log.LogAttrs(ctx, slog.LevelDebug, "configuration", configuration(command))
	traces, flush := openTraces(ctx, log)
	defer flush(context.WithoutCancel(ctx)) // at the very end: it may take long, and the next server may have written its --listen-file
	l, err := listen(ctx, c.Listen, c.ListenFile, c.TLSCert != "")
	if err != nil {
		return err
	}
	defer l.close()
	if err := c.dropRoot(ctx, l, log); err != nil {
		return err
	}
	secure, err := c.loadTLS()
	if err != nil {
		return err
	}
	control, err := c.control(ctx, c.Data, secure, l, log)
	if err != nil {
		return err
	}
	defer control.Close()
	handler, err := server.New(c.serverOptions(log, control, traces))
	if err != nil {
		return &usageError{err: err}
	}
	l.refuse = handler.Refuse
	log.InfoContext(ctx, "listening", slog.String("address", l.url()))
	unwatch := watch(ctx, control, secure, log)
	defer unwatch()
	web := newHTTPServer(handler, log)
	web.ConnContext = handler.ConnContext
	connections := newConnections(maxConnections(c.MaxConnections), handler.MakeRoom)
	web.ConnState = connections.changed
	// Or a stranger who sends half a request delays each stop by the whole drain timeout. Answers that are
	// complete get out before.
	web.RegisterOnShutdown(func() { time.AfterFunc(time.Second, connections.dismiss) })
	socket := overTLS(web, l, secure, log)
	failed := make(chan error, 1)
	go func() { failed <- web.Serve(socket) }()

	st, err := c.openStore(ctx, log)
	if err != nil {
		return errors.Join(err, web.Close())
	}
	if err := l.writeFile(); err != nil { // only now: until then the store may be another server's
		return errors.Join(fmt.Errorf("write --listen-file: %w", err), c.stop(context.WithoutCancel(ctx), log, handler, web, st))
	}
	handler.Serve(st)
	log.InfoContext(ctx, "ready", slog.String("address", l.url()))
	notify(ctx, log, notifyReady)
	select {
	case err = <-failed:
		log.ErrorContext(ctx, "the listener failed", slog.Any("error", err))
	case <-ctx.Done():
		log.InfoContext(ctx, "stopping", slog.Duration("drain.timeout", c.DrainTimeout))
	}
	return errors.Join(err, c.stop(context.WithoutCancel(ctx), log, handler, web, st))
}

// dropRoot continues as the owner of the data directory; see [asOwner]. The port is open by then, so it may be one
// that needs root.
func (c *serveCmd) dropRoot(ctx context.Context, l *listener, log *slog.Logger) (err error) {
	if os.Geteuid() != 0 || len(c.Kafka) > 0 {
		return nil
	}
	for _, path := range []*string{&l.file, &c.AccessFile, &c.TLSCert, &c.TLSKey, &c.TLSClientCA} { // the working directory may change
		if *path != "" {
			if *path, err = absolute(*path); err != nil {
				return err
			}
		}
	}
	given := c.Data
	if c.Data, err = asOwner(given); os.Geteuid() != 0 {
		log.InfoContext(ctx, "continuing as the owner of the data directory, not as root", slog.String("data", given), slog.Int("user", os.Geteuid()))
	}
	return err
}

// stop first makes /readyz say draining, then refuses new connections and appends, answers what is
// in flight, and closes the store.
func (c *serveCmd) stop(ctx context.Context, log *slog.Logger, handler *server.Server, web *http.Server, st store.Engine) error {
	start := time.Now()
	notify(ctx, log, notifyStopping)
	handler.Leave()
	time.Sleep(c.DrainDelay)
	handler.Drain() //nolint:contextcheck // the server samples itself once more
	drain, cancel := context.WithTimeout(ctx, c.DrainTimeout)
	defer cancel()
	if err := web.Shutdown(drain); err != nil {
		log.WarnContext(ctx, "requests were cut off", slog.Any("error", errors.Join(err, web.Close())))
	}
	if err := st.Close(); err != nil {
		return fmt.Errorf("close the store: %w", err)
	}
	log.InfoContext(ctx, "stopped", slog.Duration("duration", time.Since(start)))
	return nil
}

// openStore opens the store. Opening cannot be interrupted; when ctx ends, the store is
// closed right after it.
func (c *serveCmd) openStore(ctx context.Context, log *slog.Logger) (store.Engine, error) {
	if len(c.Kafka) > 0 {
		st, err := c.kafkaFlags.open(ctx, log)
		if err != nil {
			return nil, fmt.Errorf("connect to the cluster: %w", err)
		}
		return observe.New(reorder.New(st, c.ReorderWait), log, ""), nil //nolint:contextcheck // there is no file to load
	}
	reserve := int64(c.DiskReserve)
	if reserve == 0 {
		reserve = -1 // to bolt, 0 means its default
	}
	log.InfoContext(ctx, "opening the store", slog.String("data", c.Data))
	st, err := bolt.Open(c.Data, bolt.Options{
		Logger:            log,
		MaxBytes:          int64(c.MaxStoreBytes),
		DiskReserve:       reserve,
		RetentionInterval: c.RetentionInterval,
		QueueLength:       c.QueueLength,
		MaxProducers:      maxProducers(c.MaxProducers),
	})
	if errors.Is(err, os.ErrPermission) {
		err = fmt.Errorf("%w; the server runs as user %d, who must own the directory and its files", err, os.Geteuid())
	}
	if err != nil {
		return nil, fmt.Errorf("open the store in %s: %w", c.Data, err)
	}
	return observe.New(reorder.New(repeat.New(st), c.ReorderWait), log, filepath.Join(c.Data, "gaps.json")), nil //nolint:contextcheck // opening cannot be interrupted
}

func (c *serveCmd) serverOptions(log *slog.Logger, control *access.Control, traces trace.TracerProvider) server.Options {
	b := readBuild()
	return server.Options{
		Logger:           log,
		SuccessLines:     c.LogSuccesses,
		Traces:           traces,
		Version:          b.version,
		Revision:         b.revision,
		MaxBodyBytes:     maxBodyBytes(int64(c.MaxBodyBytes), memoryLimit()),
		BodyMemory:       requestMemory(int64(c.RequestMemory)) / 2,
		ReadMemory:       requestMemory(int64(c.RequestMemory)) / 2,
		MaxBodies:        c.QueueLength,
		ReorderWait:      c.ReorderWait,
		AutoCreateTopics: c.AutoCreateTopics,
		CORSOrigins:      c.CORSOrigin,
		Access:           control,
	}
}

// newHTTPServer serves HTTP/1.1. There is no timeout for whole requests because of long polls and streams.
// The handler sets deadlines for bodies and for streamed answers.
//
// HTTP/2 is left to proxies: net/http puts no limit on what clients can make it keep for each connection.
func newHTTPServer(h http.Handler, log *slog.Logger) *http.Server {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	return &http.Server{
		Handler:           h,
		Protocols:         protocols,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		// This much memory a client can use before it is authenticated; see maxConnections.
		MaxHeaderBytes: 16 << 10,
		ErrorLog:       slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		// That of net/http would wait for a body without a deadline.
		DisableGeneralOptionsHandler: true,
	}
}

// configuration is the value of each flag of a command.
func configuration(command *kong.Context) slog.Attr {
	var flags []slog.Attr
	for _, f := range command.Flags() {
		if f.Name != "help" {
			flags = append(flags, slog.Any(f.Name, f.Target.Interface()))
		}
	}
	return slog.Attr{Key: "flags", Value: slog.GroupValue(flags...)}
}

// States that a service reports to systemd.
const (
	notifyReady    = "READY=1"
	notifyStopping = "STOPPING=1"
)

// notify reports a state to systemd, if systemd asks for it (sd_notify(3)). Services that depend
// on this one then start when it is ready.
func notify(ctx context.Context, log *slog.Logger, state string) {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	var d net.Dialer
	conn, err := d.DialContext(ctx, "unixgram", socket)
	if err == nil {
		defer conn.Close() //nolint:errcheck // a datagram has gone by then
		_, err = conn.Write([]byte(state))
	}
	if err != nil {
		log.WarnContext(ctx, "systemd was not told", slog.String("state", state), slog.Any("error", err))
	}
}
