package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/getkin/kin-openapi/openapi2"
	"github.com/getkin/kin-openapi/openapi2conv"
	"github.com/getkin/kin-openapi/openapi3"
)

// exampleKey is the vendor extension that carries parameter examples through the conversion to OpenAPI 3. swag
// writes such examples, but they are not part of Swagger 2.0 and would otherwise be lost.
const exampleKey = "x-example"

// qualifiedNamePattern matches package-qualified schema names such as openapi.Topic. The prefix has to be
// removed, because client generators do not support dots in names.
var qualifiedNamePattern = regexp.MustCompile(`"(#/definitions/)?openapi\.([A-Z][A-Za-z]*)"`)

// readSwagAnnotations runs swag on the packages server and openapi, and converts the result to
// OpenAPI 3.0.
func readSwagAnnotations(ctx context.Context, root string) (*openapi3.T, error) {
	tmp, err := os.MkdirTemp("", "oncelog-openapi-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(tmp)

	swag := exec.CommandContext(ctx, "go", "tool", "swag", "init", "--quiet",
		"--dir", "./server,./openapi", "--generalInfo", "doc.go",
		"--outputTypes", "json", "--output", tmp)
	swag.Dir = root
	if out, err := swag.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("read the annotations: %w\n%s", err, out)
	}

	data, err := os.ReadFile(filepath.Join(tmp, "swagger.json"))
	if err != nil {
		return nil, err
	}
	var v2 openapi2.T
	if err := json.Unmarshal(qualifiedNamePattern.ReplaceAll(data, []byte(`"$1$2"`)), &v2); err != nil {
		return nil, fmt.Errorf("parse the annotations: %w", err)
	}

	if err := setOperationIDs(&v2, root); err != nil {
		return nil, err
	}

	for path, item := range v2.Paths {
		for _, op := range item.Operations() {
			op.Parameters = append(pathParameters(path), op.Parameters...)
			if op.Tags == nil {
				op.Tags = []string{defaultTagForPath(path)}
			}
			for _, p := range op.Parameters {
				if example, ok := p.Extensions["example"]; ok {
					p.Extensions[exampleKey] = example
				}
			}
		}
	}

	v3, err := openapi2conv.ToV3(&v2)
	if err != nil {
		return nil, fmt.Errorf("convert to OpenAPI 3: %w", err)
	}
	return v3, nil
}

var handlerPattern = regexp.MustCompile(`@Router\s+(\S+) \[(\w+)\]\nfunc \(s \*Server\) (\w+)`)

// setOperationIDs uses the handler's method name as the operationId of every operation that has no @ID
// annotation.
func setOperationIDs(v2 *openapi2.T, root string) error {
	files, err := filepath.Glob(filepath.Join(root, "server", "*.go"))
	for _, f := range files {
		text, errRead := os.ReadFile(f)
		err = errors.Join(err, errRead)
		for _, m := range handlerPattern.FindAllStringSubmatch(string(text), -1) {
			op := v2.Paths[m[1]].GetOperation(strings.ToUpper(m[2]))
			op.OperationID = cmp.Or(op.OperationID, m[3])
		}
	}
	return err
}

// defaultTagForPath derives an OpenAPI tag from the path, for operations whose annotations specify no tag.
func defaultTagForPath(path string) string {
	for _, tag := range []string{"snapshots", "consumers", "producers", "records", "partitions", "topics"} {
		if strings.Contains(path, "/"+tag) {
			return tag
		}
	}
	return serviceTag
}

// pathParameters returns the definitions of the {topic}, {partition} and {consumer} parameters that occur in
// path. They are the same for all routes, so handler annotations omit them.
func pathParameters(path string) (all openapi2.Parameters) {
	add := func(name, description, kind string, example any) {
		all = append(all, &openapi2.Parameter{
			In:          "path",
			Name:        name,
			Description: description,
			Required:    true,
			Type:        &openapi3.Types{kind},
			Extensions:  map[string]any{exampleKey: example},
		})
	}

	for part := range strings.SplitSeq(path, "/") {
		switch part {
		case "{topic}":
			add("topic", "Topic", "string", "orders")
		case "{partition}":
			add("partition", "Partition", "integer", 0)
		case "{consumer}":
			add("consumer", "Consumer", "string", "billing")
		}
	}
	return all
}

// dropSwagExtensions removes the x- vendor extensions that swag and the conversion from Swagger 2.0 leave
// behind.
func dropSwagExtensions(m map[string]any) {
	maps.DeleteFunc(m, func(k string, _ any) bool {
		namesParameter := k == "x-originalParamName" || k == "x-formData-name"
		return namesParameter || k == exampleKey || strings.HasPrefix(k, "x-enum-")
	})
}
