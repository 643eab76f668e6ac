package main

import (
	"maps"
	"slices"

	"github.com/getkin/kin-openapi/openapi3"
)

// bodyExample returns the example of a request or response body. Users can send the examples from Swagger UI,
// in any order and repeatedly, so they must not conflict with each other. The example batch must keep its three
// records, because the offsets and sequence numbers in other examples assume that count.
func bodyExample(s *openapi3.SchemaRef) any {
	type object = map[string]any
	switch refName(s) {
	case "CreateTopicRequest":
		return object{"name": "orders", "partitions": 1}
	case "PutTopicRequest":
		return object{"partitions": 1}
	case "UpdateTopicRequest":
		return object{"retentionMs": -1}
	case "AppendRequest":
		return object{"pid": 0, "epoch": 0, "baseSeq": 0, "records": []any{
			object{
				"key":     "order-17",
				"value":   object{"sku": "A-17", "quantity": 2},
				"headers": []any{object{"name": "trace", "value": "4bf92f35"}},
			},
			object{"key": "order-18", "value": object{"sku": "B-4", "quantity": 1}},
			object{"key": "order-18", "valueText": "cancelled"},
		}}
	case "AppendsRequest":
		// baseSeq 4 follows the record of the TransactionRequest example.
		return object{"appends": []any{
			object{"topic": "orders", "partition": 0, "pid": 0, "epoch": 0, "baseSeq": 4, "records": []any{
				object{"key": "order-17", "valueText": "delivered"},
			}},
		}}
	case "TransactionRequest":
		// baseSeq 3 follows the three records of the AppendRequest example, which uses the same producer.
		return object{"pid": 0, "epoch": 0, "appends": []any{
			object{"topic": "orders", "partition": 0, "baseSeq": 3, "records": []any{
				object{"key": "order-17", "valueText": "shipped"},
			}},
		}}
	}
	return exampleFromSchema(s)
}

// exampleFromSchema builds an example value from the examples in a schema and its properties. It omits optional
// properties that have no example.
func exampleFromSchema(r *openapi3.SchemaRef) any {
	s := r.Value
	switch {
	case len(s.Examples) > 0:
		return s.Examples[0]
	case len(s.AllOf) == 1:
		return exampleFromSchema(s.AllOf[0])
	case len(s.Enum) > 0:
		return s.Enum[0]
	case s.Type.Includes("null"):
		return nil
	case s.Type.Is("array"):
		if item := exampleFromSchema(s.Items); item != nil {
			return []any{item}
		}
		return []any{}
	case s.Type.Is("object"):
		value := map[string]any{}
		for name, p := range s.Properties {
			if slices.Contains(s.Required, name) || hasExample(p) {
				value[name] = exampleFromSchema(p)
			}
		}
		return value
	}
	return nil
}

// hasExample reports whether a schema, or any part of it, has an example.
func hasExample(r *openapi3.SchemaRef) bool {
	if r == nil {
		return false
	}
	s := r.Value
	parts := slices.Concat(s.AllOf, openapi3.SchemaRefs{s.Items}, slices.Collect(maps.Values(s.Properties)))
	return len(s.Examples) > 0 || slices.ContainsFunc(parts, hasExample)
}
