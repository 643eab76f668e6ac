package main

import (
	"strings"

	"github.com/getkin/kin-openapi/openapi3"
)

// ticketScheme is the OpenAPI name of the authentication scheme that the server calls "ticket". It is renamed
// because the client generator ogen would otherwise create a type that clashes with the schema Ticket.
const ticketScheme = "streamTicket"

// securitySchemes returns the API's authentication schemes. They cannot come from the swag annotations, because
// Swagger 2.0 does not support bearer tokens.
func securitySchemes() openapi3.SecuritySchemes {
	return openapi3.SecuritySchemes{
		"bearer": {Value: &openapi3.SecurityScheme{
			Type:   "http",
			Scheme: "bearer",
			Description: "A token from `oncelog token create`, or a JWT of an issuer to which that command has granted access. " +
				"It has one or more of the scopes produce, " +
				"consume, inspect and admin (which includes the others), " +
				"and may be limited to topics with certain prefixes. " +
				"Not needed if the server runs without access control.",
		}},
		"basic": {Value: &openapi3.SecurityScheme{
			Type:        "http",
			Scheme:      "basic",
			Description: "A token from `oncelog token create`, sent as the password with any user name.",
		}},
		ticketScheme: {Value: &openapi3.SecurityScheme{
			Type: "apiKey",
			In:   "query",
			Name: "ticket",
			Description: "An expiring credential from POST /tickets. It authorises GET requests to one path, " +
				"such as an event stream or an export.",
		}},
	}
}

// setSecurityRequirements documents how to authenticate for an operation. The last requirement is empty, which
// makes authentication optional, because access control is off by default. If it came first, Postman would import the
// operation as "No Auth", and send no token. Public operations get no requirements.
//
// A client needs any one of the scopes. They are listed in the x-scopes extension and in the description,
// because OpenAPI supports scopes only for OAuth.
func setSecurityRequirements(op *openapi3.Operation, schemes, scopes []string) {
	op.Security = &openapi3.SecurityRequirements{}
	for _, name := range schemes {
		if name == "ticket" {
			name = ticketScheme
		}
		*op.Security = append(*op.Security, openapi3.SecurityRequirement{name: {}})
	}
	if len(schemes) > 0 {
		*op.Security = append(*op.Security, openapi3.SecurityRequirement{})
	}

	if len(scopes) == 0 {
		return
	}
	if op.Extensions == nil {
		op.Extensions = map[string]any{}
	}
	op.Extensions["x-scopes"] = scopes
	op.Description += "\n\nScope: `" + strings.Join(scopes, "` or `") + "`."
}
