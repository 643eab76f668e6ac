//go:build ignore

// Command longtests prints a go test -run pattern that selects the tests whose behavior depends on
// ONCELOG_TEST_LONG. CI uses the pattern so that its full-size test pass does not repeat all other tests.
//
//	go run .ci/longtests.go FOLDER...
//
// A test is selected if it refers to one of longTestMarkers, directly or through other declarations in its
// package's test files. Declarations are matched by name alone, so a test may be selected needlessly, but none
// is missed.
package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// longTestMarkers lists the function calls by which this script recognises tests that run longer when
// ONCELOG_TEST_LONG is set. Property tests (rapid, and storetest.Run, which uses rapid) count too, because that
// variable raises their number of iterations.
var longTestMarkers = []string{"testrun.Long", "testrun.Size", "rapid.Check", "rapid.MakeCheck", "storetest.Run"}

func main() {
	var tests []string
	for _, folder := range os.Args[1:] {
		users, err := indexDeclarationsByReference(folder)
		if err != nil {
			log.Fatal(err)
		}
		tests = append(tests, findLongTests(users)...)
	}
	if len(tests) == 0 {
		log.Fatal("no test of these packages has a full size")
	}

	slices.Sort(tests)
	fmt.Printf("^(%s)$\n", strings.Join(slices.Compact(tests), "|"))
}

// indexDeclarationsByReference maps each identifier in a folder's test files to the names of the top-level
// functions, variables and constants that refer to it.
func indexDeclarationsByReference(folder string) (map[string][]string, error) {
	files, err := filepath.Glob(filepath.Join(folder, "*_test.go"))
	if err != nil {
		return nil, err
	}

	users := map[string][]string{}
	addReferences := func(user *ast.Ident, declaration ast.Node) {
		for node := range ast.Preorder(declaration) {
			switch n := node.(type) {
			case *ast.Ident:
				users[n.Name] = append(users[n.Name], user.Name)
			case *ast.SelectorExpr:
				name := fmt.Sprint(n.X, ".", n.Sel)
				users[name] = append(users[name], user.Name)
			}
		}
	}

	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		ast.Inspect(file, func(node ast.Node) bool {
			switch n := node.(type) {
			case *ast.FuncDecl:
				addReferences(n.Name, n)
			case *ast.ValueSpec:
				for _, variable := range n.Names {
					addReferences(variable, n)
				}
			default:
				return true
			}
			return false
		})
	}
	return users, nil
}

// findLongTests returns the tests, fuzz targets and examples that refer to one of longTestMarkers, directly or
// transitively. users is the result of indexDeclarationsByReference.
func findLongTests(users map[string][]string) (tests []string) {
	seen := map[string]bool{"_": true, "TestMain": true}
	for next := slices.Clone(longTestMarkers); len(next) > 0; next = next[1:] {
		name := next[0]
		if seen[name] {
			continue
		}

		seen[name] = true
		next = append(next, users[name]...)
		if strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") || strings.HasPrefix(name, "Example") {
			tests = append(tests, name)
		}
	}
	return tests
}
