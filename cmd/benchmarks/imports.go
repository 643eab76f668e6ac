package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"log"
	mathrand "math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// This file compares "oncelog produce" with kcat. Each turn imports a file into a new topic.

var importLines = flag.Int("import-lines", 1_000_000, "with -imports, the number of records in each file")

const importPartitions = 8

// An importLoad is one way to import the same records. kcat parses neither JSON nor CSV, so it gets each record key
// before a tab, and stores the rows of CSV as they are.
type importLoad struct {
	name      string
	file      string
	flags     []string
	kcatFile  string // "" if kcat has nothing comparable
	kcatFlags []string
}

var importLoads = []importLoad{
	{"lines", "orders.json", nil, "orders.json", nil},
	{"key-from", "orders.json", []string{"--key-from=body:/customer"}, "keyed.tsv", []string{"-K", "\t"}},
	{"csv", "orders.csv", []string{"--input=csv"}, "rows.csv", nil},

	// The topic's name follows --name. That flag sends records without a key to partition 0, so kcat does too.
	{"name-lines", "orders.json", []string{"--name"}, "orders.json", []string{"-p", "0"}},
	{"name-key-from", "orders.json", []string{"--key-from=body:/customer", "--name"}, "keyed.tsv", []string{"-K", "\t"}},
	{"name-csv", "orders.csv", []string{"--input=csv", "--name"}, "rows.csv", []string{"-p", "0"}},

	{"idempotency-keys", "orders.json", []string{"--idempotency-key-from=each:/id", "--key-from=body:/customer"}, "", nil},
}

// compareImports times each load with each target in each round, and prints a table. Round 0 only warms up the servers.
func compareImports(ctx context.Context, wanted *regexp.Regexp) error {
	running := newServerProcesses(ctx, *dir)
	defer running.stop()

	current, errCurrent := running.startOncelog(oncelogName, *program)
	previous, errPrevious := running.startOncelog(releaseName, *releaseServer)
	if err := errors.Join(errCurrent, errPrevious, writeImportFiles()); err != nil {
		return err
	}
	targets := []benchmarkTarget{
		{name: oncelogName, program: *program, server: current},
		{name: releaseName, program: *releaseServer, server: previous},
		{name: kafkaSyncedName, program: "kcat", server: server{address: *kafkaSynced}},
	}

	all := results{}
	for round := range *rounds + 1 {
		for _, load := range importLoads {
			if err := measureImportRound(ctx, round, load, targets, wanted, all); err != nil {
				return err
			}
		}
	}

	var names []string
	for _, load := range importLoads {
		names = append(names, load.name)
	}
	all.printTable(names, kafkaSyncedName, releaseName)
	return nil
}

// measureImportRound gives each target a turn, in random order, and adds the rates to all.
func measureImportRound(
	ctx context.Context, round int, load importLoad, targets []benchmarkTarget, wanted *regexp.Regexp, all results,
) error {
	for _, i := range mathrand.Perm(len(targets)) {
		target := targets[i]
		turn, isKcat := load.name+"/"+target.name, target.name == kafkaSyncedName
		if !wanted.MatchString(turn) || isKcat && load.kcatFile == "" {
			continue
		}

		run := importWithOncelog
		if isKcat {
			run = importWithKcat
		}
		took, err := run(ctx, target, load, "t"+rand.Text())
		if err != nil {
			return fmt.Errorf("%s: %w", turn, err)
		}

		rate := float64(*importLines) / took.Seconds()
		log.Printf("round %d, %s: %.0f", round, turn, rate)
		if round > 0 {
			all.add(target.name, ratesByLoad{load.name: rate})
		}
	}
	return nil
}

// writeImportFiles writes the same orders, of about 90 bytes as JSON, in the form that each load needs.
func writeImportFiles() (err error) {
	var objects, keyed, rows bytes.Buffer
	random := mathrand.New(mathrand.NewPCG(1, 2))
	for id := range *importLines {
		customer, item := "c-"+strconv.Itoa(random.IntN(100_000)), strconv.FormatUint(random.Uint64(), 36)
		amount := float64(random.IntN(100_000)) / 100
		object := fmt.Sprintf(`{"id":%d,"customer":%q,"item":%q,"amount":%.2f,"state":"paid"}`, id, customer, item, amount)

		fmt.Fprintln(&objects, object)
		fmt.Fprintf(&keyed, "%s\t%s\n", customer, object)
		fmt.Fprintf(&rows, "%d,%s,%s,%.2f,paid\n", id, customer, item, amount)
	}

	for name, data := range map[string][]byte{
		"orders.json": objects.Bytes(),
		"keyed.tsv":   keyed.Bytes(),
		"rows.csv":    rows.Bytes(),
		"orders.csv":  append([]byte("id,customer,item,amount,state\n"), rows.Bytes()...),
	} {
		err = errors.Join(err, os.WriteFile(filepath.Join(*dir, name), data, 0o600))
	}
	return err
}

func importWithOncelog(ctx context.Context, target benchmarkTarget, load importLoad, topic string) (time.Duration, error) {
	client, err := producer.NewClient(target.address)
	if err != nil {
		return 0, err
	}
	defer client.CloseIdleConnections()
	if _, _, err := client.PutTopic(ctx, topic, openapi.PutTopicRequest{Partitions: new(importPartitions)}); err != nil {
		return 0, err
	}

	args := append([]string{"produce", topic, "--url", target.address}, load.flags...)
	if slices.Contains(load.flags, "--name") {
		args = append(args, topic)
	}
	took, err := timeCommand(ctx, load.file, target.program, args...)
	return took, errors.Join(err, client.DeleteTopic(ctx, topic))
}

func importWithKcat(ctx context.Context, target benchmarkTarget, load importLoad, topic string) (time.Duration, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(target.address))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, importPartitions, 1, nil, topic); err != nil {
		return 0, err
	}

	// A new topic's partitions refuse requests for a moment, and kcat's backoff would count as its time. This call
	// retries until they respond.
	if _, err := admin.ListEndOffsets(ctx, topic); err != nil {
		return 0, err
	}

	args := append([]string{"-P", "-b", target.address, "-t", topic, "-X", "enable.idempotence=true"}, load.kcatFlags...)
	took, err := timeCommand(ctx, load.kcatFile, target.program, args...)
	_, errDelete := admin.DeleteTopic(ctx, topic)
	return took, errors.Join(err, errDelete)
}

// timeCommand returns how long a command takes from its start to its exit, with a file as its standard input.
func timeCommand(ctx context.Context, file, program string, args ...string) (time.Duration, error) {
	input, err := os.Open(filepath.Join(*dir, file))
	if err != nil {
		return 0, err
	}
	defer input.Close()

	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdin = input
	syscall.Sync() // so that this turn's fsyncs do not wait for the data of the last

	start := time.Now()
	if output, err := cmd.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("%w: %s", err, output)
	}
	return time.Since(start), nil
}
