package main

import (
	"maps"
	"slices"

	"github.com/getkin/kin-openapi/openapi3"
)

// completePatchRequestSchemas adds the "clear" property, a list of settings to reset, to the schemas of PATCH
// bodies. It also makes their properties nullable, including lists and booleans that cannot be reset.
//
// For a property that is not nullable, generated clients send a default that the user never set. Java sends an
// empty list of secrets, and C# sends "paused":false, which would resume a paused webhook delivery.
func completePatchRequestSchemas(all openapi3.Schemas) {
	topic := all["UpdateTopicRequest"].Value
	source := all["UpdateSourceRequest"].Value
	push := all["UpdatePushRequest"].Value

	for _, change := range []*openapi3.Schema{topic, source, push} {
		list := openapi3.NewArraySchema().WithItems(openapi3.NewStringSchema())
		list.Description = "The names of the settings to remove, or to reset to their defaults. " +
			"If this field is present, even as null, settings that are null are ignored instead of cleared."
		change.WithProperty("clear", list)
	}

	allowNullProperties(topic)
	allowNullProperties(source, "preset")
	allowNullProperties(push, "url")
	allowNullProperties(push.Properties["headers"].Value)
	allowNullProperties(push.Properties["filter"].Value)
	source.MinProps, push.MinProps = 1, 1
}

// allowNullProperties makes an object's properties nullable, apart from those named in except. For a map, it
// makes the values nullable.
func allowNullProperties(object *openapi3.Schema, except ...string) {
	properties := maps.Clone(object.Properties)
	if other := object.AdditionalProperties.Schema; other != nil {
		properties = openapi3.Schemas{"": other}
	}

	for name, p := range properties {
		if !slices.Contains(except, name) {
			p.Value.Type = &openapi3.Types{p.Value.Type.Slice()[0], "null"}
		}
	}
}

// addLegacySchemaAlias publishes the UpdatePushRequest schema under its older name too, because existing
// programs use the generated type PausePushRequest.
func addLegacySchemaAlias(doc *openapi3.T) {
	pause := *doc.Components.Schemas["UpdatePushRequest"].Value
	pause.Description = "PausePushRequest is the older name of UpdatePushRequest."
	doc.Components.Schemas["PausePushRequest"] = &openapi3.SchemaRef{Value: &pause}

	content := doc.Paths.Value("/topics/{topic}/consumers/{consumer}/push").Patch.RequestBody.Value.Content
	content["application/json"] = &openapi3.MediaType{Schema: schemaRef(doc, "PausePushRequest")}
}
