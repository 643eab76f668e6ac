//go:build ignore

// Command release validates .goreleaser.yaml and prints its build targets. It uses GoReleaser's own parser, so
// an unknown field is an error, and it checks that the files to be packaged exist. Each output line describes
// one target, with tab-separated GOOS, GOARCH, main package, build flags and linker flags.
//
//	go run -modfile=.ci/release.mod .ci/release.go
package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/goreleaser/goreleaser/v2/pkg/config"
)

func main() {
	if err := run(".goreleaser.yaml"); err != nil {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

func run(file string) error {
	project, err := config.Load(file)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}

	if err := checkPackagedFilesExist(&project); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	if !slices.Equal(project.Checksum.ExtraFiles, project.Release.ExtraFiles) {
		return fmt.Errorf("%s: the checksums do not cover the same extra files as the release", file)
	}
	if len(project.Builds) == 0 {
		return fmt.Errorf("%s builds nothing", file)
	}

	for _, b := range project.Builds {
		// .ci/trial-release sets these two environment variables itself when it builds without GoReleaser, so
		// the configuration must not differ from them.
		if !slices.Equal(b.Env, []string{"CGO_ENABLED=0", "GOTOOLCHAIN=go1.27.5"}) {
			return fmt.Errorf("build %s: the environment is %q", b.ID, b.Env)
		}

		for _, target := range b.Targets {
			goos, goarch, ok := strings.Cut(target, "_")
			if !ok || strings.Contains(goarch, "_") {
				return fmt.Errorf("build %s: target %q", b.ID, target)
			}
			flags, ldflags := strings.Join(b.Flags, " "), strings.Join(b.Ldflags, " ")
			fmt.Println(strings.Join([]string{goos, goarch, b.Main, flags, ldflags}, "\t"))
		}
	}
	return nil
}

// checkPackagedFilesExist returns an error if a file pattern in a release archive or a Linux package matches no
// file.
func checkPackagedFilesExist(project *config.Project) error {
	var patterns []string
	for _, a := range project.Archives {
		for _, f := range a.Files {
			patterns = append(patterns, f.Source)
		}
	}
	for _, p := range project.NFPMs {
		for _, c := range p.Contents {
			patterns = append(patterns, c.Source)
		}
	}

	for _, p := range patterns {
		found, err := filepath.Glob(p)
		if err != nil {
			return err
		}
		if len(found) == 0 {
			return fmt.Errorf("there is no %s", p)
		}
	}
	return nil
}
