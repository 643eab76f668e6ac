package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/oncelog/oncelog/server"
)

// serviceTag marks the operations that do not need the store.
const serviceTag = "service"

func postprocessOperations(doc *openapi3.T) error {
	s, err := server.New(server.Options{})
	if err != nil {
		return err
	}

	doc.Components.Examples = openapi3.Examples{}
	doc.Components.Headers = commonHeaders()
	doc.Components.Responses = openapi3.ResponseBodies{}

	for _, path := range slices.Sorted(maps.Keys(doc.Paths.Map())) {
		for method, op := range doc.Paths.Value(path).Operations() {
			// swag joins the @Description lines with one line break, which Markdown shows as a space.
			op.Description = strings.ReplaceAll(op.Description, "\n", "\n\n")

			schemes, scopes := s.Security(method + " " + path)
			if err := addSecurityAndResponses(doc, method, path, op, schemes, scopes); err != nil {
				return fmt.Errorf("%s %s: %w", method, path, err)
			}
		}
	}
	return nil
}

func addSecurityAndResponses(
	doc *openapi3.T, method, path string, op *openapi3.Operation, schemes, scopes []string,
) error {
	setSecurityRequirements(op, schemes, scopes)
	dropSwagExtensions(op.Extensions)
	if op.RequestBody != nil {
		dropSwagExtensions(op.RequestBody.Value.Extensions)
		if err := setBodySchemasAndExamples(op.OperationID, op.RequestBody.Value.Content); err != nil {
			return err
		}
	}

	problems, err := problemsByStatus(op, commonProblemCodes(method, path, op))
	if err != nil {
		return err
	}

	responses := openapi3.NewResponsesWithCapacity(len(problems) + 1)
	for status, r := range op.Responses.Map() {
		if status >= "400" {
			continue
		}

		// Swagger 2.0 has one list of media types for all responses of an operation, so the error media type
		// has to be removed from successful responses.
		delete(r.Value.Content, "application/problem+json")
		if err := setBodySchemasAndExamples(op.OperationID, r.Value.Content); err != nil {
			return err
		}

		if r.Value.Headers == nil {
			r.Value.Headers = openapi3.Headers{}
		}
		r.Value.Headers["X-Request-Id"] = headerRef("RequestId")
		responses.Set(status, r)
	}

	for status, ps := range problems {
		responses.Set(strconv.Itoa(status), problemResponse(doc, ps))
	}
	op.Responses = responses
	return nil
}

func headerRef(name string) *openapi3.HeaderRef {
	return &openapi3.HeaderRef{Ref: "#/components/headers/" + name}
}

func commonHeaders() openapi3.Headers {
	header := func(description string, schema *openapi3.Schema, example any) *openapi3.HeaderRef {
		schema.Examples = []any{example}
		return &openapi3.HeaderRef{Value: &openapi3.Header{Parameter: openapi3.Parameter{
			Description: description,
			Schema:      &openapi3.SchemaRef{Value: schema},
		}}}
	}

	headers := openapi3.Headers{
		"RequestId": header("The ID of the request in the server's log and in error responses. "+
			"A valid X-Request-Id in the request is echoed.", openapi3.NewStringSchema(), "0b5c1f2e9d7a4c33"),
		"RetryAfter": header("Seconds to wait before you send the same request again.",
			openapi3.NewInt32Schema().WithMin(0).WithMax(86400), 1),
		"Challenge": header("How to authenticate (RFC 9110 section 11.6.1).",
			openapi3.NewStringSchema(), `Bearer realm="oncelog"`),
	}
	headers["RequestId"].Value.Required = true
	return headers
}

// addParameterConstraints adds validation constraints to name and partition parameters. It also moves the example of an
// optional parameter into its schema, because Swagger UI would otherwise prefill the parameter with it.
func addParameterConstraints(_ string, r *openapi3.ParameterRef) error {
	p, s := r.Value, r.Value.Schema.Value
	example := p.Extensions[exampleKey]
	if p.Required {
		p.Example = example
	} else if example != nil {
		s.Examples = []any{example}
	}
	dropSwagExtensions(p.Extensions)

	switch {
	case p.Name == "topic", p.In == "path" && (p.Name == "producer" || p.Name == "consumer"):
		s.Pattern = topicNamePattern
		s.MinLength = 1
		s.MaxLength = new(uint64(249))
	case p.In == "path" && p.Name == "partition":
		s.Max = new(1023.0)
	}
	return nil
}

// setBodySchemasAndExamples sets the schema and the example for each media type of a request or response body.
// This is needed because the conversion from Swagger 2.0 gives every media type the JSON schema. Binary batches
// get no example, as its control characters would make tools treat the generated TypeScript as a binary file.
func setBodySchemasAndExamples(operation string, content openapi3.Content) error {
	takesRecordValue := operation == "appendOneRecord" || operation == "receiveWebhook"
	for name, m := range content {
		switch {
		case name == "application/json" && takesRecordValue && m.Schema.Ref == "":
			m.Schema = &openapi3.SchemaRef{
				Value: &openapi3.Schema{Description: "The record value, which can be any JSON."},
			}
			m.Example = map[string]any{"order": 17}
		case name == "application/json" || strings.HasSuffix(name, "+json"):
			m.Example = bodyExample(m.Schema)
		case name == "application/x-ndjson" || name == "text/event-stream":
			if err := describeStreamingBody(name, m); err != nil {
				return err
			}
			// The generated Python client decodes only JSON, text/* and bodies whose format is "binary".
			if operation == "exportNDJSON" {
				m.Schema.Value.Format = "binary"
			}
		case name == "application/gzip":
			m.Schema = stringSchema("binary", "The export as a gzip file (RFC 1952).")
			m.Example = "…"
		case name == "application/vnd.oncelog.batch" && operation == "readRecords":
			m.Schema = stringSchema("binary",
				"Batches in the binary format of docs/BATCH.md. "+
					"Each batch is preceded by its base offset and arrival time (see the section Reading).")
		case name == "application/vnd.oncelog.batch":
			m.Schema = stringSchema("binary", "A batch in the binary format of docs/BATCH.md.")
		case name == "application/octet-stream":
			m.Schema = stringSchema("binary", "A backup of the store, which `oncelog restore` can restore.")
			m.Example = "…"
		case name == "text/csv":
			m.Schema = stringSchema("", "A header row, and then one row for each record (RFC 4180).")
			m.Example = "partition,offset,timestamp,key,keyBase64,form,value,contentType,headers\r\n" +
				`0,0,2026-01-02T03:04:05.678Z,"anna",,json,"{""order"":17}",,"[]"` + "\r\n"
		case name == "*/*":
			m.Schema = stringSchema("binary", "The value of one record. Its media type is stored with it.")
			m.Example = "42.1 kWh"
		default: // the Prometheus text format of the metrics endpoint
			m.Schema = stringSchema("", "")
			m.Example = "# HELP oncelog_commits_total Durable transactions.\n" +
				"# TYPE oncelog_commits_total counter\n" +
				"oncelog_commits_total 17\n"
		}
	}
	return nil
}

func stringSchema(format, description string) *openapi3.SchemaRef {
	return &openapi3.SchemaRef{
		Value: &openapi3.Schema{Type: &openapi3.Types{"string"}, Format: format, Description: description},
	}
}

// describeStreamingBody sets the schema and the example of an NDJSON or server-sent events body. The body is
// declared as a string, because OpenAPI before 3.2 cannot describe a stream of items.
//
// If the equivalent JSON body has a "records" array, each line or event is one record. Otherwise each is a whole
// JSON body.
func describeStreamingBody(mediaType string, m *openapi3.MediaType) error {
	item := m.Schema
	if list := item.Value.Properties["records"]; list != nil {
		item = list.Value.Items
		m.Extensions = map[string]any{"x-itemSchema": map[string]any{"$ref": item.Ref}}
	}

	line, err := json.Marshal(exampleFromSchema(item))
	if err != nil {
		return err
	}

	m.Schema = stringSchema("", fmt.Sprintf("Newline-delimited JSON, with one %s on each line.", refName(item)))
	m.Example = string(line) + "\n"
	if mediaType == "text/event-stream" {
		m.Schema = stringSchema("",
			"Server-sent events with JSON data. To resume, send the ID of the last event you received in the "+
				"Last-Event-ID header. In a stream of records, `position` events contain no records: "+
				"they only carry an ID and keep the connection alive. An `end` event marks the end of a closed topic.")
		m.Example = fmt.Sprintf("id: 0\ndata: %s\n\n", line)
	}
	return nil
}
