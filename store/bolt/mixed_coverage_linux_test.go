package bolt_test

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// mixedExcuses are the operations of package store that TestMixed leaves out, with the reasons.
var mixedExcuses = map[string]string{
	"Engine.Close":             "the test calls it on the engine itself, in shutDown",
	"Engine.Info":              "it returns constants",
	"Engine.Confirm":           "only package replica implements it, whose chaos test runs it against a bucket",
	"Engine.Measures":          "it only returns metrics",
	"Local.CommitEach":         "it queues each write as Commit does, and has tests of its own",
	"Local.OnTopicDeleted":     "it only notifies package observe",
	"Cluster.EachConsumer":     "only the engine for Kafka has it",
	"Cluster.TopicBounds":      "only the engine for Kafka has it",
	"Cluster.TopicTotals":      "only the engine for Kafka has it",
	"Cluster.EstimateKeys":     "only the engine for Kafka has it",
	"Cluster.OffsetAt":         "only the engine for Kafka has it",
	"Cluster.TopicPartitions":  "only the engine for Kafka has it",
	"Cluster.TopicOffsetsAt":   "only the engine for Kafka has it",
	"Cluster.SwapSetting":      "only the engine for Kafka has it",
	"Cluster.CreateSetting":    "only the engine for Kafka has it",
	"Cluster.NeedsTransaction": "only the engine for Kafka has it",
	"Cluster.BrokerFaults":     "only the engine for Kafka has it",
	"Cluster.CheckKeysOutlast": "only the engine for Kafka has it",
	"Replica.ReplicaStatus":    "only package replica has it, whose chaos test runs it against a bucket",
	"Settings.SettingsSince":   "it reads the same table as Settings, and the model uses that code, too",
	"Outcomes.Counts":          "only package observe has it, which counts what an engine answers",
	"Outcomes.Counters":        "only package observe has it, which counts what an engine answers",
	"Outcomes.Refusals":        "only package observe has it, which counts what an engine answers",
	"Outcomes.Troubles":        "only package observe has it, which counts what an engine answers",
	"Holds.Held":               "only package reorder has it, which holds batches before they reach an engine",
	"Holds.HeldNow":            "only package reorder has it, which holds batches before they reach an engine",
	"Caller.StillMay":          "the server implements it, not an engine",
	"Unit.SubstituteKeys":      "engines ignore it",
	"Unit.TopicKeys":           "it only chooses the principal whose keys are used, as Unit.Principal does",
	"Append.PartitionCount":    "it can only refuse an append, which storetest covers",
	"Append.RoutedWith":        "it can only refuse an append, which storetest covers",
	"Key.CopiesHeaders":        "only the engine for Kafka reads it",
	"Unit.RouteBy":             "only the engine for Kafka reads it",
	"Unit.FirstSentAt":         "only the engine for Kafka reads it",
	"RecordKeys.Locate":        "it stores nothing, and storetest covers what it reports",
	"PositionCommit.Offer":     "it is one more field of a lease's row, and storetest covers it, with a restart",
	"Claim.Program":            "it is one more field of a lease's row, and storetest covers it, with a restart",
	"Claim.Unproven":           "it only keeps a claim from taking an offer, which storetest covers",
	"Unit.NoHold":              "only package reorder reads it",
	"Unit.Tentative":           "only the wrappers and the engine for Kafka read it",
	"Unit.OnPosition":          "only the engine for Kafka calls it",
	"Unit.Fence":               "the model and the fence tests of storetest cover it, and nothing is stored",
	"Unit.Caller":              "it can only refuse a unit before that is queued",

	"Local.ProducerBlocks": "the model has no blocks, so package pid checks the list against the issued IDs",
}

// mixedRequests are the structs in which a field can stand for an operation of its own, such as Append.Close.
var mixedRequests = []string{"Unit", "Append", "PositionCommit", "Key", "RecordKeys", "Claim", "Erasure"}

// TestMixedLeavesNothingOut fails if package store has an operation that the source of TestMixed does not use, and that
// has no excuse. An operation is a method of an exported interface, or a field of a request.
func TestMixedLeavesNothingOut(t *testing.T) {
	t.Parallel()
	fset := token.NewFileSet()
	storePackage, _ := checkTypes(t, fset, "../*.go", nil)

	_, uses := checkTypes(t, fset, "mixed*_test.go", storePackage)
	used := map[types.Object]bool{}
	for _, object := range uses {
		used[object] = true
	}

	operations := operationsOf(storePackage)
	for name, object := range operations {
		if _, excused := mixedExcuses[name]; !used[object] && !excused {
			t.Errorf("TestMixed does not use store.%s; add an operation to mixedOperations, or a reason to mixedExcuses", name)
		} else if used[object] && excused {
			t.Errorf("TestMixed uses store.%s; remove it from mixedExcuses", name)
		}
	}

	for name := range mixedExcuses {
		if operations[name] == nil {
			t.Errorf("there is no store.%s; remove it from mixedExcuses", name)
		}
	}
}

// operationsOf returns the operations of package store by their names, such as Engine.Commit.
func operationsOf(pkg *types.Package) map[string]types.Object {
	all := map[string]types.Object{}
	for _, name := range pkg.Scope().Names() {
		declared, isType := pkg.Scope().Lookup(name).(*types.TypeName)
		if !isType || !declared.Exported() {
			continue
		}

		switch typ := declared.Type().Underlying().(type) {
		case *types.Interface:
			for method := range typ.ExplicitMethods() {
				all[name+"."+method.Name()] = method
			}
		case *types.Struct:
			for field := range typ.Fields() {
				if field.Exported() && slices.Contains(mixedRequests, name) {
					all[name+"."+field.Name()] = field
				}
			}
		}
	}

	return all
}

// checkTypes resolves the names in the files that match a pattern. They can import only package store, because loading
// all imports would take seconds. That causes many type errors, but the names of store are resolved nevertheless.
func checkTypes(
	t *testing.T, fset *token.FileSet, pattern string, storePackage *types.Package,
) (*types.Package, map[*ast.Ident]types.Object) {
	t.Helper()
	paths, _ := filepath.Glob(pattern)
	var files []*ast.File
	for _, path := range paths {
		if storePackage == nil && strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}

	config := types.Config{Importer: onlyStore{storePackage}, Error: func(error) {}}
	info := types.Info{Uses: map[*ast.Ident]types.Object{}}
	pkg, _ := config.Check(pattern, fset, files, &info)
	return pkg, info.Uses
}

// onlyStore is an importer that knows only package store.
type onlyStore struct{ pkg *types.Package }

func (i onlyStore) Import(path string) (*types.Package, error) {
	if i.pkg == nil || !strings.HasSuffix(path, "/store") {
		return nil, errors.ErrUnsupported
	}
	return i.pkg, nil
}
