// Command gen writes the OpenAPI 3.1 document of the HTTP API as JSON and as YAML, and an OpenAPI 3.0 version
// as JSON. Start reading at run in main.go.
//
// It runs swag to read the annotations of the server's handlers and of the types in package openapi. swag only
// supports Swagger 2.0, so gen converts the result and adds what 2.0 cannot express: media types per status,
// null, unions, bearer tokens and examples. The output depends only on the source code.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3conv"
	"go.yaml.in/yaml/v4"
)

func main() {
	root := flag.String("root", "..", "root `directory` of the module")
	out := flag.String("out", "spec", "`directory` to write to")
	flag.Parse()

	if err := run(context.Background(), *root, *out); err != nil {
		fmt.Fprintln(os.Stderr, "gen:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, root, out string) error {
	doc, err := readSwagAnnotations(ctx, root)
	if err != nil {
		return err
	}
	if err := upgradeToOpenAPI31(doc, root); err != nil {
		return err
	}

	current, err := writeJSON(ctx, filepath.Join(out, "openapi.json"), doc)
	if err != nil {
		return err
	}
	if err := writeYAML(filepath.Join(out, "openapi.yaml"), current); err != nil {
		return err
	}

	if doc, err = downgradeToOpenAPI30(current); err != nil {
		return err
	}
	_, err = writeJSON(ctx, filepath.Join(out, "openapi-3.0.json"), doc)
	return err
}

// upgradeToOpenAPI31 upgrades the document from OpenAPI 3.0 to 3.1, and adds what swag cannot express. It
// completes the schemas before the operations, whose examples are built from the schemas.
func upgradeToOpenAPI31(doc *openapi3.T, root string) error {
	openapi3conv.Upgrade(doc)
	doc.OpenAPI = "3.1.0"
	doc.Info.Contact = nil // swag adds an empty contact object
	doc.Servers = openapi3.Servers{{URL: "/", Description: "The server that serves this document"}}
	doc.Components.SecuritySchemes = securitySchemes()

	if err := postprocessSchemas(doc, root); err != nil {
		return err
	}
	if err := postprocessOperations(doc); err != nil {
		return err
	}
	if err := addLinks(doc); err != nil {
		return err
	}

	finalizeBodySchemas(doc)
	return nil
}

// writeJSON validates the document and its examples, writes it to path, and returns the bytes written.
// Top-level fields are in the conventional OpenAPI order; all other fields are sorted by name.
func writeJSON(ctx context.Context, path string, doc *openapi3.T) ([]byte, error) {
	// Client generators use only the first media type of a request body, so JSON must come first. Marshalling
	// sorts the keys, so */* is temporarily renamed to a key that sorts last.
	const anyMedia, last = "*/*", "~*/*"
	for _, item := range doc.Paths.Map() {
		for _, op := range item.Operations() {
			if op.RequestBody != nil && op.RequestBody.Value.Content[anyMedia] != nil {
				op.RequestBody.Value.Content[last] = op.RequestBody.Value.Content[anyMedia]
				delete(op.RequestBody.Value.Content, anyMedia)
			}
		}
	}

	document, err := json.Marshal(struct {
		OpenAPI    string               `json:"openapi"`
		Info       *openapi3.Info       `json:"info"`
		Servers    openapi3.Servers     `json:"servers"`
		Tags       openapi3.Tags        `json:"tags"`
		Paths      *openapi3.Paths      `json:"paths"`
		Components *openapi3.Components `json:"components"`
	}{doc.OpenAPI, doc.Info, doc.Servers, doc.Tags, doc.Paths, doc.Components})
	if err != nil {
		return nil, err
	}

	text := jsontext.Value(bytes.ReplaceAll(document, []byte(last), []byte(anyMedia)))
	if err := text.Format(jsontext.Multiline(true), jsontext.WithIndent("  ")); err != nil {
		return nil, err
	}
	text = append(text, '\n')

	written, err := openapi3.NewLoader().LoadFromData(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Base(path), err)
	}
	if err := written.Validate(ctx, openapi3.EnableExamplesValidation()); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Base(path), err)
	}

	return text, os.WriteFile(path, text, 0o644)
}

func writeYAML(path string, document []byte) error {
	var tree yaml.Node
	if err := yaml.Unmarshal(document, &tree); err != nil {
		return err
	}
	resetYAMLStyle(&tree)

	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	if err := enc.Encode(&tree); err != nil {
		return err
	}
	return os.WriteFile(path, b.Bytes(), 0o644)
}

// resetYAMLStyle recursively clears the flow style that nodes get when parsed from JSON. The output then uses
// block style, with quotes only where necessary.
func resetYAMLStyle(n *yaml.Node) {
	n.Style = 0
	for _, c := range n.Content {
		resetYAMLStyle(c)
	}
}
