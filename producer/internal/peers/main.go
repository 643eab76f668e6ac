// Command peers benchmarks the Go client against franz-go with Kafka, rueidis with Redis, and the client of an
// earlier release. Each client uses its default options. The script .ci/peers builds and runs it, and loads.go
// defines the workloads.
//
// It is a separate module, so that oncelog's module does not depend on rueidis.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"runtime/pprof"
	"slices"
	"strings"
	"syscall"
)

var (
	rounds  = flag.Int("rounds", 5, "number of rounds, besides one that warms the servers up")
	only    = flag.String("only", "", "run only the turns whose `SCENARIO/RACER` matches this regular expression")
	profile = flag.String("profile", "", "write a processor profile of each turn's client to `PREFIX`-SCENARIO-RACER")
	program = flag.String("oncelog", "oncelog", "the server's program")
	release = flag.String("release", "", "this program, built with the client of an earlier release")
	kafka   = flag.String("kafka", "", "the address of a Kafka broker")
	dir     = flag.String("dir", "", "an empty directory for the servers' data")
	isChild = flag.Bool("turn", false, "be the process of one turn; the arguments are SCENARIO CLIENT ADDRESS")
)

// A benchmarkTarget is a client library together with the server that it is measured against.
type benchmarkTarget struct {
	name, program, client, address string
}

// ratesByLoad maps a workload's name to its throughput in records per second.
type ratesByLoad map[string]float64

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	run := compareClients
	if *isChild {
		run = runChildProcess
	}
	err := run(ctx)
	stop()
	if err != nil {
		log.Fatal(err)
	}
}

// compareClients runs every scenario once per client in each round, and prints a table of the results. Round 0
// only warms up the servers.
func compareClients(ctx context.Context) error {
	wanted, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	running := newServerProcesses(ctx, *dir)
	defer running.stop()
	targets, err := running.startBenchmarkTargets()
	if err != nil {
		return err
	}
	// results holds one rate per round, keyed by workload and then by client.
	results := map[string]map[string][]float64{}
	for round := 0; round <= *rounds; round++ {
		for _, s := range scenarios {
			for i := range targets[s.name] {
				// Rotate the order in each round, so that no client always runs first.
				r := targets[s.name][(round+i)%len(targets[s.name])]
				if !wanted.MatchString(s.name + "/" + r.name) {
					continue
				}
				measured, err := r.run(ctx, s.name)
				if err != nil {
					return fmt.Errorf("%s/%s: %w", s.name, r.name, err)
				}
				log.Printf("round %d, %s: %.0f", round, r.name, ratesInTableOrder(measured))
				for load, rate := range measured {
					if results[load] == nil {
						results[load] = map[string][]float64{}
					}
					if round > 0 {
						results[load][r.name] = append(results[load][r.name], rate)
					}
				}
			}
		}
	}
	printTable(results)
	return nil
}

// ratesInTableOrder returns the measured rates in the order of the result table's rows.
func ratesInTableOrder(measured ratesByLoad) (list []float64) {
	for _, load := range loads {
		if rate, ok := measured[load]; ok {
			list = append(list, rate)
		}
	}
	return list
}

// run runs one scenario in a child process, so that no client inherits another's heap.
func (r benchmarkTarget) run(ctx context.Context, scenario string) (measured ratesByLoad, err error) {
	// Flush the page cache first. Otherwise this run's fsyncs would wait for data that Kafka has left
	// unwritten.
	syscall.Sync()
	args := []string{"-turn"}
	if *profile != "" {
		args = append(args, "-profile", *profile+"-"+scenario+"-"+r.name)
	}
	cmd := exec.CommandContext(ctx, r.program, append(args, scenario, r.client, r.address)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &measured)
	}
	return measured, err
}

// runChildProcess is the main function of a child process. It runs one scenario with one client, and prints the
// rates as JSON.
func runChildProcess(ctx context.Context) error {
	i := slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == flag.Arg(0) })
	connect := clients[flag.Arg(1)]
	if i < 0 || connect == nil {
		return fmt.Errorf("there is no turn %q", flag.Args())
	}
	if *profile != "" {
		f, err := os.Create(*profile)
		if err != nil {
			return err
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	c, err := connect(ctx, flag.Arg(2), scenarios[i].partitions)
	if err != nil {
		return err
	}
	measured := ratesByLoad{}
	if err := scenarios[i].run(ctx, c, measured); err != nil {
		return err
	}
	if err := c.deleteTopicAndClose(ctx); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(measured)
}

// printTable prints the median rates as a Markdown table. For each other client, it adds the median and range
// of oncelog's speedup over that client within a round.
func printTable(results map[string]map[string][]float64) {
	names := []string{"oncelog", "franz-go", "rueidis", "release"}
	fmt.Printf("| Load | %s |\n|---%s|\n", strings.Join(names, " | "), strings.Repeat("|---", len(names)))
	for _, load := range loads {
		own := results[load][names[0]]
		if len(own) == 0 {
			continue
		}
		fmt.Printf("| %s | %.0f |", load, median(own))
		for _, name := range names[1:] {
			var ratios []float64
			for round, rate := range results[load][name] {
				ratios = append(ratios, own[round]/rate)
			}
			if len(ratios) > 0 {
				fmt.Printf(" %.0f; %.2f × (%.2f to %.2f)", median(results[load][name]), median(ratios), slices.Min(ratios), slices.Max(ratios))
			}
			fmt.Print(" |")
		}
		fmt.Println()
	}
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
