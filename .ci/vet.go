//go:build ignore

// Runs the checks of go vet for any GOOS. It only reads the source of the dependencies. go vet would
// first compile them for that system, which takes minutes.
//
//	go build -modfile=.ci/tools.mod -o vet .ci/vet.go
//	GOOS=windows ./vet ./...
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() {
	multichecker.Main(vet.Suite...)
}
