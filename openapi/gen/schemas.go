package main

import (
	"fmt"
	"math"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/oncelog/oncelog/openapi"
)

const (
	maxInteger = 1<<53 - 1

	// topicNamePattern matches valid names, except for the maximum length. It excludes . and .. without
	// look-ahead, which not all regular expression engines support.
	topicNamePattern = `^(\.{0,2}[A-Za-z0-9_-]|\.{3})[A-Za-z0-9._-]*$`
	hex32Pattern     = `^[0-9a-f]{8}$`

	// ticketPathPattern matches the paths for which the server issues tickets (expiring access tokens passed in
	// the URL): event streams, topic exports, and the routes of the Durable Streams protocol.
	ticketPathPattern = `^(/events` +
		`|/topics/[A-Za-z0-9._-]{1,249}((/partitions/[0-9]{1,4})?/records|/export\.(csv|ndjson)(\.gz)?)` +
		`|/v1/stream/.+)$`
)

// schemaRef returns a $ref to the component schema with the given name.
func schemaRef(doc *openapi3.T, name string) *openapi3.SchemaRef {
	return &openapi3.SchemaRef{Ref: "#/components/schemas/" + name, Value: doc.Components.Schemas[name].Value}
}

// refName returns the name of the schema that r refers to.
func refName(r *openapi3.SchemaRef) string {
	if r.Ref == "" {
		return ""
	}
	return path.Base(r.Ref)
}

func postprocessSchemas(doc *openapi3.T, root string) error {
	all := doc.Components.Schemas
	if err := copyDocCommentsToSchemas(all, root); err != nil {
		return err
	}
	completePatchRequestSchemas(all)

	if err := doc.WalkParameters(addParameterConstraints); err != nil {
		return err
	}
	if err := doc.WalkSchemas(postprocessSchema); err != nil {
		return err
	}

	if err := addSchemaConstraints(all); err != nil {
		return err
	}
	addLegacySchemaAlias(doc)
	return extractNamedEnums(doc)
}

// postprocessSchema adds what swag leaves out: the range and the format of integers, and null in enums.
func postprocessSchema(_ string, r *openapi3.SchemaRef) error {
	s := r.Value
	dropSwagExtensions(s.Extensions)

	if s.Type.Includes("integer") {
		if s.Min == nil {
			s.Min = new(0.0)
		}
		if s.Max == nil {
			s.Max = new(float64(maxInteger))
		}
		if s.Format == "" {
			s.Format = "int64"
			if *s.Max <= math.MaxInt32 {
				s.Format = "int32"
			}
		}
	}

	if s.Enum != nil && s.Type.Includes("null") {
		s.Enum = append(s.Enum, nil)
	}
	slices.Sort(s.Required)
	useJSONNamesInDescriptions(s)
	return nil
}

var wordPattern = regexp.MustCompile(`[\pL\pN]+`)

// useJSONNamesInDescriptions rewrites Go field names in property descriptions to JSON names, such as BaseSeq to
// baseSeq. It replaces every capitalised word that matches a property of the same schema, ignoring case, even
// at the start of a sentence.
func useJSONNamesInDescriptions(s *openapi3.Schema) {
	jsonNames := map[string]string{}
	for name := range s.Properties {
		jsonNames[strings.ToLower(name)] = name
	}

	for _, p := range s.Properties {
		text := strings.ReplaceAll(p.Value.Description, "\n", " ")
		p.Value.Description = wordPattern.ReplaceAllStringFunc(text, func(w string) string {
			if name, ok := jsonNames[strings.ToLower(w)]; ok && unicode.IsUpper([]rune(w)[0]) {
				return name
			}
			return w
		})
	}
}

// addSchemaConstraints adds rules that struct tags cannot express.
func addSchemaConstraints(all openapi3.Schemas) error {
	for _, p := range []struct{ schema, property, pattern string }{
		{"CreateTopicRequest", "name", topicNamePattern},
		{"ClaimRequest", "member", topicNamePattern},
		{"TicketRequest", "path", ticketPathPattern},
		{"BatchHeader", "crc", hex32Pattern},
		{"Snapshot", "crc", hex32Pattern},
		{"SnapshotDetail", "crc", hex32Pattern},
		{"AppendRequest", "bookmark", "^[ -~]*$"},
		{"AppendRecord", "value", ""},
		{"StoredRecord", "value", ""},
		{"TopicRecord", "value", ""},
	} {
		if all[p.schema] == nil || all[p.schema].Value.Properties[p.property] == nil {
			return fmt.Errorf("no %s.%s to amend", p.schema, p.property)
		}

		s := all[p.schema].Value.Properties[p.property].Value
		s.Pattern = p.pattern
		if p.property == "value" {
			// A schema without a type allows any JSON value. x-nullable tells client generators not to omit the
			// field when it is null.
			*s = openapi3.Schema{
				Description: s.Description,
				Examples:    []any{map[string]any{"sku": "A-17", "quantity": 2}},
				Extensions:  map[string]any{"x-nullable": true},
			}
		}
	}

	request, record := all["AppendRequest"].Value, all["AppendRecord"].Value
	request.DependentRequired = map[string][]string{
		"pid":     {"epoch", "baseSeq"},
		"epoch":   {"pid", "baseSeq"},
		"baseSeq": {"pid", "epoch"},
	}
	all["SnapshotRequest"].Value.DependentRequired = map[string][]string{"partition": {"topic"}}

	// These fields cannot be tagged validate:"required", because the request validator would then reject 0 and
	// false.
	all["ResendRequest"].Value.Required = []string{"partition", "offset"}
	all["UpdateConsumerRequest"].Value.Required = []string{"scheduled"}

	makeRefsNullable(all["PushPartition"], "lastFailure")
	makeRefsNullable(all["ResendResponse"], "attempt")
	makeRefsNullable(all["StoryConsumer"], "attempt", "letter")

	// These two enums share the value "unknown" with the Outcome enum. Without explicit names, oapi-codegen
	// would resolve the clash by renaming the constants of Outcome too, which would break existing programs.
	setPrefixedEnumNames(all["StoryConsumer"].Value.Properties["state"].Value, "State")
	setPrefixedEnumNames(all["StoryConsumer"].Value.Properties["outcome"].Value, "StoryOutcome")

	// A record needs exactly one of value, valueText and valueBase64, and at most one of key and keyBase64.
	// oneOf could express this too, but client generators would then create a type for each case.
	record.Not = schemaForbiddingProperties("value", "valueText", "valueBase64")
	record.DependentSchemas = openapi3.Schemas{
		"value":     schemaForbiddingProperties("valueText", "valueBase64"),
		"valueText": schemaForbiddingProperties("valueBase64"),
		"key":       schemaForbiddingProperties("keyBase64"),
	}
	return nil
}

// makeRefsNullable makes the named properties, which are references to object schemas, nullable. It inlines a
// copy of each referenced schema, because a $ref can allow null only through a union.
func makeRefsNullable(object *openapi3.SchemaRef, names ...string) {
	for _, name := range names {
		property := object.Value.Properties[name].Value
		inline := *property.AllOf[0].Value
		inline.Type = &openapi3.Types{"object", "null"}
		inline.Description = property.Description
		*property = inline
	}
}

// schemaForbiddingProperties returns a schema that matches only objects with none of the named properties.
func schemaForbiddingProperties(names ...any) *openapi3.SchemaRef {
	listed := &openapi3.SchemaRef{Value: &openapi3.Schema{Enum: names}}
	return &openapi3.SchemaRef{Value: &openapi3.Schema{
		PropertyNames: &openapi3.SchemaRef{Value: &openapi3.Schema{Not: listed}},
	}}
}

// extractNamedEnums moves the enums that clients use most into named schemas, so that client generators
// create one type for each.
func extractNamedEnums(doc *openapi3.T) error {
	all := doc.Components.Schemas
	codes := &openapi3.Schema{
		Type: &openapi3.Types{"string"},
		Description: "ProblemCode is a machine-readable error code. Later releases will not add codes. " +
			"The page /problems explains each one.",
	}
	for _, p := range openapi.ProblemTypes() {
		codes.Enum = append(codes.Enum, p.Code)
	}
	all["ProblemCode"] = &openapi3.SchemaRef{Value: codes}

	reason := all["Snapshot"].Value.Properties["reason"].Value
	all["SnapshotReason"] = &openapi3.SchemaRef{Value: &openapi3.Schema{
		Type:        reason.Type,
		Enum:        reason.Enum,
		Description: "SnapshotReason says why a producer state snapshot was taken.",
	}}

	for _, m := range []struct{ schema, property, enum string }{
		{"Problem", "code", "ProblemCode"},
		{"Problem", "outcome", "Outcome"},
		{"Snapshot", "reason", "SnapshotReason"},
		{"SnapshotDetail", "reason", "SnapshotReason"},
	} {
		properties := all[m.schema].Value.Properties
		if properties[m.property] == nil {
			return fmt.Errorf("no %s.%s to name", m.schema, m.property)
		}

		p := properties[m.property].Value
		properties[m.property] = &openapi3.SchemaRef{Value: &openapi3.Schema{
			Description: p.Description,
			Examples:    p.Examples,
			AllOf:       openapi3.SchemaRefs{schemaRef(doc, m.enum)},
		}}
	}
	return nil
}

// finalizeBodySchemas forbids unknown fields in request bodies, as the server does, and allows them in response
// bodies. It also removes the schemas that no body uses, which were needed only to build the examples of
// server-sent events.
func finalizeBodySchemas(doc *openapi3.T) {
	// Keep the UpdatePushRequest schema even if request bodies refer only to its legacy alias, because existing
	// programs use the type generated from it.
	sent := map[string]bool{"UpdatePushRequest": true}
	received := map[string]bool{}
	for _, item := range doc.Paths.Map() {
		for _, op := range item.Operations() {
			if op.RequestBody != nil {
				collectSchemaNames(op.RequestBody.Value.Content, sent)
			}
			for _, r := range op.Responses.Map() {
				collectSchemaNames(r.Value.Content, received)
			}
		}
	}

	for name, s := range doc.Components.Schemas {
		switch {
		case received[name]:
			_ = s.WalkSubtree(allowUnknownProperties)
		case !sent[name]:
			delete(doc.Components.Schemas, name)
		case s.Value.Type.Is("object"):
			s.Value.AdditionalProperties = openapi3.AdditionalProperties{Has: new(false)}
		}
	}
}

// allowUnknownProperties explicitly sets additionalProperties to true, although that is the default. Otherwise
// generated Go and Java clients reject a response with a field that a newer server has added.
func allowUnknownProperties(_ string, r *openapi3.SchemaRef) error {
	if s := r.Value; s.Type.Includes("object") && s.AdditionalProperties.Schema == nil {
		s.AdditionalProperties.Has = new(true)
	}
	return nil
}

// collectSchemaNames adds to names every schema that a request or response body refers to, directly or
// indirectly.
func collectSchemaNames(content openapi3.Content, names map[string]bool) {
	for _, m := range content {
		_ = m.Schema.WalkSubtree(func(_ string, s *openapi3.SchemaRef) error {
			names[refName(s)] = true
			return nil
		})
	}
}

// setPrefixedEnumNames tells client generators what to call the constants of an enum. With the prefix State, the value
// dead-letter is called StateDeadLetter.
func setPrefixedEnumNames(enum *openapi3.Schema, prefix string) {
	var names []string
	for _, value := range enum.Enum {
		words := strings.Split(fmt.Sprint(value), "-")
		for i, word := range words {
			words[i] = strings.ToUpper(word[:1]) + word[1:]
		}
		names = append(names, prefix+strings.Join(words, ""))
	}
	enum.Extensions = map[string]any{"x-enum-varnames": names}
}
