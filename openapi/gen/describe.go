package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
)

// copyDocCommentsToSchemas copies the comments of the Go types into the schemas, because swag does not.
func copyDocCommentsToSchemas(all openapi3.Schemas, root string) error {
	files, err := filepath.Glob(filepath.Join(root, "openapi", "*.go"))
	if err != nil {
		return err
	}

	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments)
		if err != nil {
			return err
		}

		for _, decl := range file.Decls {
			d, ok := decl.(*ast.GenDecl)
			if !ok || d.Tok != token.TYPE {
				continue
			}
			if t, ok := d.Specs[0].(*ast.TypeSpec); ok && all[t.Name.Name] != nil {
				all[t.Name.Name].Value.Description = strings.Join(strings.Fields(d.Doc.Text()), " ")
			}
		}
	}

	for name, s := range all {
		if s.Value.Description == "" {
			return fmt.Errorf("schema %s has no description", name)
		}
	}
	return nil
}
