package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

var (
	python        = flag.String("python", "python3", "a Python that has urllib3, certifi and confluent-kafka")
	nodeModules   = flag.String("node-modules", "", "a directory that has kafkajs")
	releaseSource = flag.String("release-source", "", "the source of the earlier release")
)

var languages = []string{"go", "python", "typescript"}

// A clientProgram is a program that exists in each language. In Go, it is this program with a flag. The others are
// scripts beside the tests of their clients. Its first argument is the library to use: oncelog or kafka.
type clientProgram struct{ goFlag, script string }

// A clientProcess is a running clientProgram. It responds to each line of input with a line of JSON, and exits at the
// end of its input.
type clientProcess struct {
	process *exec.Cmd
	input   io.WriteCloser
	output  *json.Decoder
}

// start expects the working directory to be the root of the checkout.
func (p clientProgram) start(ctx context.Context, language, target string, args ...string) (clientProcess, error) {
	library, goProgram, source := "oncelog", os.Args[0], "."
	if target == releaseName {
		goProgram, source = *release, *releaseSource
	}
	if isKafka(target) {
		library = "kafka"
	}

	command := map[string][]string{
		"go":         {goProgram, p.goFlag},
		"python":     {*python, "-B", "openapi/clients/python/tests/peers/" + p.script + ".py"},
		"typescript": {"node", "openapi/clients/typescript/test/peers/" + p.script + ".mjs"},
	}[language]

	cmd := exec.CommandContext(ctx, command[0], slices.Concat(command[1:], []string{library}, args)...)
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(),
		"PYTHONPATH="+filepath.Join(source, "openapi/clients/python/src"),
		"ONCELOG_CHECKOUT="+source,
		"NODE_PATH="+*nodeModules)

	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err := errors.Join(inputErr, outputErr); err != nil {
		return clientProcess{}, err
	}
	return clientProcess{cmd, input, json.NewDecoder(output)}, cmd.Start()
}

func (p clientProcess) request(line string, response any) error {
	if _, err := fmt.Fprintln(p.input, line); err != nil {
		return err
	}
	return p.output.Decode(response)
}

func stopClientProcesses(processes []clientProcess) (err error) {
	for _, p := range processes {
		err = errors.Join(err, p.input.Close(), p.process.Wait())
	}
	return err
}
