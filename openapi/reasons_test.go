package openapi_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestEachReasonIsListedUnderACode(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "reasons.go", nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}

	var constants []string
	for node := range ast.Preorder(file) {
		if constant, ok := node.(*ast.ValueSpec); ok {
			constants = append(constants, strings.Trim(types.ExprString(constant.Values[0]), `"`))
		}
	}
	slices.Sort(constants)

	listed := map[string]bool{}
	for _, p := range openapi.ProblemTypes() {
		for _, reason := range p.Reasons() {
			listed[reason.Name] = true
			if reason.Meaning == "" {
				t.Errorf("%s does not explain its reason %s", p.Code, reason.Name)
			}
		}
	}

	if got := slices.Sorted(maps.Keys(listed)); !slices.Equal(got, constants) {
		t.Errorf("the codes list the reasons %q, want those of reasons.go: %q", got, constants)
	}
}
