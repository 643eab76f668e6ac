//go:build ignore

// Command vet runs the analyzers of go vet for any GOOS. It type-checks dependencies from source, whereas go
// vet would first cross-compile them, which takes minutes.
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
