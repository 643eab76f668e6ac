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

// newValidator returns the validator for the types of package openapi. Its errors use the names
// of JSON members.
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
		panic(err) // only for an empty tag name
	}
	return v
}

// jsonBodyRules say what a JSON body may contain.
type jsonBodyRules struct {
	required []string // members that must be there
	settings bool     // it has at most maxSettingsBytes
	patch    bool     // a merge patch is accepted as well
}

// decodeJSONBody reads the JSON body of r into dst, a pointer to a struct, and validates it. It returns the names of the
// members that are null.
func (s *Server) decodeJSONBody(x *request.Exchange, r *http.Request, dst any, rules jsonBodyRules) (nulls []string, err error) {
	if rules.settings {
		x.AllowAtMost(maxSettingsBytes)
	}
	err = x.Decode(func(body []byte) (err error) {
		if body, err = codec.JSONText(body); err == nil {
			nulls, err = s.unmarshalAndValidate(r.Context(), r, body, dst, rules)
		}
		return err
	})
	return nulls, err
}

// decodeOptionalJSONBody is decode for a body that may be left out. It reports whether there was one.
func (s *Server) decodeOptionalJSONBody(x *request.Exchange, r *http.Request, dst any) (given bool, err error) {
	err = x.Decode(func(body []byte) (err error) {
		if body, err = codec.JSONText(body); err != nil || isEmptyOrNullBody(body) {
			return err
		}
		given = true
		_, err = s.unmarshalAndValidate(r.Context(), r, body, dst, jsonBodyRules{})
		return err
	})
	return given, err
}

// isEmptyOrNullBody reports whether a body is empty or null. Generated Go and Rust clients send null if their user gives no body.
func isEmptyOrNullBody(body []byte) bool {
	return len(body) == 0 || string(bytes.TrimSpace(body)) == "null"
}

func (s *Server) unmarshalAndValidate(ctx context.Context, r *http.Request, body []byte, dst any, rules jsonBodyRules) (nulls []string, err error) {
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

// rejectUnexpectedBody refuses a body with members before it calls a handler that would ignore the body. Otherwise a request
// such as DELETE with {"dryRun":true} would delete for good. An empty body, {} and null pass under any media type,
// because many HTTP libraries send one of them when they have nothing to send.
func rejectUnexpectedBody(h request.Handler) request.Handler {
	return func(x *request.Exchange, r *http.Request) error {
		if r.ContentLength == 0 {
			return h(x, r)
		}
		err := x.Decode(func(body []byte) (err error) {
			if body, err = codec.JSONText(body); err != nil || isEmptyOrNullBody(body) {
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

// requireJSONContentType fails unless the body is JSON, or a merge patch where that is accepted.
func requireJSONContentType(r *http.Request, patch bool) error {
	t, err := place.ParseType(r.Header.Get("Content-Type"))
	switch {
	case err == nil && (t.Media == codec.MediaJSON || patch && t.Media == mediaMergePatch):
		return nil
	case patch:
		return &problem.Error{
			Code: problem.CodeUnsupportedMediaType, Header: [2]string{"Accept-Patch", codec.MediaJSON + ", " + mediaMergePatch},
			Detail: "the body must be application/json or " + mediaMergePatch + ", and Content-Type must say so",
		}
	}
	return problem.New(problem.CodeUnsupportedMediaType, "the body must be application/json, and Content-Type must say so")
}

// toValidationProblem turns the validator's errors into a problem. It expects flat structs.
func toValidationProblem(err error) error {
	var fields validator.ValidationErrors
	if !errors.As(err, &fields) {
		return err
	}
	errs := make([]openapi.MemberError, 0, len(fields))
	for _, f := range fields {
		errs = append(errs, openapi.MemberError{Pointer: "/" + f.Field(), Detail: validationMessage(f)})
	}
	return problem.Members(store.CodeInvalidArgument, errs)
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

// topicNameRule is the rule for the names of topics, producers and consumers.
const topicNameRule = "must be 1 to 249 of A-Z a-z 0-9 . _ - and neither . nor .."
