// Package spec embeds the OpenAPI document of the HTTP API, which [JSON], [YAML] and [JSON30] return. It is
// separate from package openapi so that clients that need only the request and response types do not link the
// document.
//
// Run go generate in package openapi to regenerate the embedded files.
package spec

import _ "embed"

// JSON returns the OpenAPI 3.1 document as JSON. The result is a copy that the caller may modify.
func JSON() []byte { return []byte(document) }

// YAML returns the OpenAPI 3.1 document as YAML. The result is a copy that the caller may modify.
func YAML() []byte { return []byte(documentYAML) }

// JSON30 returns the OpenAPI 3.0.3 version of the document as JSON, for generators that do not support 3.1. The
// result is a copy that the caller may modify.
func JSON30() []byte { return []byte(document30) }

//go:embed openapi.json
var document string

//go:embed openapi.yaml
var documentYAML string

//go:embed openapi-3.0.json
var document30 string
