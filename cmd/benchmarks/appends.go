package main

import (
	"context"
	"errors"
	"regexp"
)

// This file compares appends with idempotency keys in all three languages.

// sendName is the target that has the current client and server, but calls send instead of append.
const sendName = "send"

// appendScenarios have loads that end in their number of callers. Go comes first, because it warms the broker up best.
var appendScenarios = []keyedScenario{
	{"go", "local", "append-64", 1},
	{"python", "local", "append-64", 1},
	{"python", "local", "append-threads-16", 1},
	{"python", "local", "append-threads-1", 1},
	{"typescript", "local", "append-64", 1},
	{"typescript", "local", "append-1", 1},
}

// compareAppends starts only the servers that [compareAppendScenarios] needs, and runs it.
func compareAppends(ctx context.Context, wanted *regexp.Regexp) error {
	running := newServerProcesses(ctx, *dir)
	defer running.stop()

	current, errCurrent := running.startOncelog(oncelogName, *program)
	previous, errPrevious := running.startOncelog(releaseName, *releaseServer)
	if err := errors.Join(errCurrent, errPrevious); err != nil {
		return err
	}

	setups := addressesBySetup{"local": {
		oncelogName:     current.address,
		releaseName:     previous.address,
		kafkaSyncedName: *kafkaSynced,
	}}
	return compareAppendScenarios(ctx, wanted, setups)
}

// compareAppendScenarios compares each client's append with its send, with the release, and with a broker that syncs.
func compareAppendScenarios(ctx context.Context, wanted *regexp.Regexp, setups addressesBySetup) error {
	setups["local"][sendName] = setups["local"][oncelogName]
	return measureKeyedScenarios(ctx, appendScenarios, wanted, setups, sendName, releaseName, kafkaSyncedName)
}
