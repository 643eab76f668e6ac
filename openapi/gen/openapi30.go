package main

import (
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
)

// downgradeToOpenAPI30 converts the 3.1 document to OpenAPI 3.0, for generators that do not support 3.1. It
// omits restrictions that 3.0 cannot express; the server still enforces them.
func downgradeToOpenAPI30(document []byte) (*openapi3.T, error) {
	doc, err := openapi3.NewLoader().LoadFromData(document)
	if err != nil {
		return nil, err
	}
	doc.OpenAPI = "3.0.3"
	return doc, doc.WalkSchemas(downgradeSchema)
}

func downgradeSchema(_ string, r *openapi3.SchemaRef) error {
	s := r.Value
	if types := s.Type.Slice(); slices.Contains(types, "null") {
		types = slices.DeleteFunc(slices.Clone(types), func(t string) bool { return t == "null" })
		s.Type = (*openapi3.Types)(&types)
		s.Nullable = true
	}

	if len(s.Examples) > 0 {
		s.Example, s.Examples = s.Examples[0], nil
	}
	setUpperCaseEnumNames(s)
	s.Not, s.DependentRequired, s.DependentSchemas = nil, nil, nil

	if s.Type.Is("object") && s.AdditionalProperties.Has == nil {
		// This schema describes a map. Allow values of any type, so that client generators keep producing the
		// untyped map that existing programs compile against.
		s.AdditionalProperties.Has = new(true)
	}
	return nil
}

// setUpperCaseEnumNames sets the names of an enum's constants in generated code. Without them, a hyphen
// becomes MINUS in Python.
func setUpperCaseEnumNames(s *openapi3.Schema) {
	var names []any
	for _, w := range s.Enum {
		if w, ok := w.(string); ok {
			names = append(names, strings.ToUpper(strings.ReplaceAll(w, "-", "_")))
		}
	}

	if len(names) == 0 || len(names) < len(s.Enum) {
		return
	}

	if s.Extensions == nil {
		s.Extensions = map[string]any{}
	}
	s.Extensions["x-enum-varnames"] = names
}
