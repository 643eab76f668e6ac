// Package openapi defines the HTTP API of oncelog: the request and response bodies, and the complete list of
// problem (error) codes. The server and the Go clients use it. Start with append.go and records.go for writing
// and reading records, and with problem.go for errors. docs/BATCH.md describes the binary batch format.
//
// The OpenAPI document in package spec is generated from these types and from the annotations of the server's
// handlers. The comments of the types and their fields become its descriptions, so they are written for API
// users.
//
// Integers are at most 2^53 − 1, so that JSON parsers that only have doubles can represent them exactly. Times
// are in RFC 3339, in UTC with milliseconds.
package openapi

//go:generate go run ./gen
