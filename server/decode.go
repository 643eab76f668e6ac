package server

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"reflect"
	"strings"

	"github.com/go-playground/validator/v10"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/place"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/store"
)

// newValidator returns the validator for the request types of package openapi. Its errors use JSON field names
// instead of Go field names.
func newValidator() *validator.Validate {
	v := validator.New(validator.WithRequiredStructEnabled())
	v.RegisterTagNameFunc(func(f reflect.StructField) string {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		return name
	})

	err := v.RegisterValidation("topicname", func(f validator.FieldLevel) bool {
		return store.ValidTopicName(f.Field().String())
	})
	if err != nil {
		panic(err) // RegisterValidation fails only for an empty tag name
	}
	return v
}

// jsonBodyRules configures how decodeJSONBody checks a request body.
type jsonBodyRules struct {
	required []string // JSON fields that must be present
	settings bool     // limits the body to maxSettingsBytes
	patch    bool     // also accepts the media type application/merge-patch+json
}

// decodeJSONBody decodes the JSON request body into dst, a pointer to a struct, and validates it. It returns
// the names of the fields that were explicitly null.
func (s *Server) decodeJSONBody(
	x *request.Exchange, r *http.Request, dst any, rules jsonBodyRules,
) (nulls []string, err error) {
	if rules.settings {
		x.AllowAtMost(maxSettingsBytes)
	}

	err = x.Decode(func(body []byte) (err error) {
		if body, err = codec.JSONText(body); err != nil {
			return err
		}
		nulls, err = s.unmarshalAndValidate(r.Context(), r, body, dst, rules)
		return err
	})
	return nulls, err
}

// decodeOptionalJSONBody decodes and validates a JSON request body that may be omitted. If it is, as
// [isOmittedBody] defines that, it leaves dst unchanged and returns false.
func (s *Server) decodeOptionalJSONBody(x *request.Exchange, r *http.Request, dst any) (given bool, err error) {
	err = x.Decode(func(body []byte) (err error) {
		if body, err = codec.JSONText(body); err != nil || isOmittedBody(body) {
			return err
		}
		given = true
		_, err = s.unmarshalAndValidate(r.Context(), r, body, dst, jsonBodyRules{})
		return err
	})
	return given, err
}

// isOmittedBody reports whether a request body is what a client sends when it is given none. Generated Go and Rust
// clients send null, and Laravel sends [], because PHP has one type for lists and maps.
func isOmittedBody(body []byte) bool {
	text := bytes.TrimSpace(body)
	rest, isArray := bytes.CutPrefix(text, []byte("["))
	isEmptyArray := isArray && string(bytes.TrimSpace(rest)) == "]"
	return len(body) == 0 || string(text) == "null" || isEmptyArray
}

func (s *Server) unmarshalAndValidate(
	ctx context.Context, r *http.Request, body []byte, dst any, rules jsonBodyRules,
) (nulls []string, err error) {
	if err := requireJSONContentType(r, rules.patch); err != nil {
		return nil, err
	}
	if len(body) == 0 && len(rules.required) > 0 {
		return nil, problem.Malformed("", `is empty; expected {"`+strings.Join(rules.required, `": …, "`)+`": …}`)
	}

	if nulls, err = codec.Unmarshal(body, dst, rules.required); err != nil {
		return nil, err
	}
	return nulls, toValidationProblem(s.validate.StructCtx(ctx, dst))
}

// rejectUnexpectedBody wraps a handler that does not read the request body, and rejects requests that have one.
// Otherwise a DELETE with {"dryRun":true} would really delete. An empty body, {}, [] and null are accepted with any
// media type, because many HTTP libraries send one of them by default.
func rejectUnexpectedBody(h request.Handler) request.Handler {
	return func(x *request.Exchange, r *http.Request) error {
		if r.ContentLength == 0 {
			return h(x, r)
		}

		err := x.Decode(func(body []byte) (err error) {
			if body, err = codec.JSONText(body); err != nil || isOmittedBody(body) {
				return err
			}
			if _, err = codec.Unmarshal(body, &struct{}{}, nil); err == nil {
				return nil
			}
			if requireJSONContentType(r, false) != nil {
				return problem.New(problem.CodeUnsupportedMediaType, "this operation takes no body, or only {}")
			}
			return err
		})
		if err != nil {
			return err
		}

		return h(x, r)
	}
}

// requireJSONContentType returns an error unless the request's Content-Type is application/json or, if patch is
// true, application/merge-patch+json.
func requireJSONContentType(r *http.Request, patch bool) error {
	t, err := place.ParseType(r.Header.Get("Content-Type"))
	supported := t.Media == codec.MediaJSON || patch && t.Media == mediaMergePatch
	switch {
	case err == nil && supported:
		return nil
	case patch:
		return &problem.Error{
			Code:   problem.CodeUnsupportedMediaType,
			Header: [2]string{"Accept-Patch", codec.MediaJSON + ", " + mediaMergePatch},
			Detail: "the body must be application/json or " + mediaMergePatch + ", and Content-Type must say so",
		}
	}
	return problem.New(problem.CodeUnsupportedMediaType,
		"the body must be application/json, and Content-Type must say so")
}

// toValidationProblem converts the validator's errors into an invalid-argument error that lists each invalid
// field. It assumes that the validated struct has no nested objects.
func toValidationProblem(err error) error {
	var fields validator.ValidationErrors
	if !errors.As(err, &fields) {
		return err
	}

	errs := make([]openapi.MemberError, 0, len(fields))
	for _, f := range fields {
		errs = append(errs, openapi.MemberError{Pointer: "/" + f.Field(), Detail: validationMessage(f)})
	}
	return problem.Members(store.CodeInvalidArgument, errs...)
}

func validationMessage(f validator.FieldError) string {
	switch f.Tag() {
	case "min":
		return "must be at least " + f.Param()
	case "max":
		return "must be at most " + f.Param()
	case "required":
		return "must not be empty"
	case "topicname":
		return topicNameRule
	}
	return "does not meet the rule " + f.Tag()
}

// topicNameRule is the error message for an invalid topic, producer or consumer name.
const topicNameRule = "must be 1 to 249 of A-Z a-z 0-9 . _ - and neither . nor .."
