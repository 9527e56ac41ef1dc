package sendapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
)

// A decoded value can take 30 times the memory of its JSON, so values are counted before any of
// them is decoded.
const (
	// maxValues limits the JSON values of one request.
	maxValues = 250_000
	// maxObjects limits a list of objects: the recipients of a batch, or attachments.
	maxObjects = 1000
	// maxStrings limits a list of strings, such as addresses.
	maxStrings = 100_000
)

// request is a decoded request, or the error that the application gets for it.
type request[Q any] struct {
	q   Q
	err error
}

var _ api.JSONReader = (*request[struct{}])(nil)

// ReadJSON implements api.JSONReader. Time and memory are proportional to the size of the text.
func (r *request[Q]) ReadJSON(text []byte) {
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	if err := api.CheckUTF8(text); err != nil {
		r.err = InvalidArgument(err)
		return
	}
	err := newJSONChecker(text, false).checkValue(reflect.TypeFor[Q]())
	if err == nil {
		err = json.Unmarshal(text, &r.q)
		if err != nil { // a second pass finds the value that is at fault
			err = cmp.Or(newJSONChecker(text, true).checkValue(reflect.TypeFor[Q]()), err)
		}
	}
	switch {
	case err == nil:
	case !json.Valid(text): // a syntax error anywhere takes precedence
		r.err = syntaxError(text)
	default:
		r.err = InvalidArgument(err)
	}
}

// syntaxError describes why the text is not valid JSON.
func syntaxError(text []byte) error {
	syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(struct{})))
	if ok && !strings.HasPrefix(syntax.Error(), "unexpected end") {
		return invalidArgumentf("the request is not valid JSON: %v at byte %d", syntax, syntax.Offset)
	}
	return invalidArgumentf("the request is not valid JSON: it is empty or truncated")
}

// fieldError is an error in the value at a path, such as ".attachments[1].data".
type fieldError struct{ path, problem string }

// Error implements error.
func (e *fieldError) Error() string {
	if e.path == "" {
		return "the request: " + e.problem
	}
	return strings.TrimPrefix(e.path, ".") + ": " + e.problem
}

// jsonChecker compares JSON with a Go type in one pass, without building any values. It rejects
// unknown fields, wrong types and too many values. It never descends deeper than the type does.
type jsonChecker struct {
	*jsontext.Decoder
	text   []byte
	values int
	// decodeLeaves also checks the content of timestamps, base64 strings and numbers.
	decodeLeaves bool
}

// newJSONChecker returns a checker at the start of text. Its decoder reads a bytes.Buffer without copying it.
func newJSONChecker(text []byte, decodeLeaves bool) *jsonChecker {
	return &jsonChecker{Decoder: jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true)), text: text, decodeLeaves: decodeLeaves}
}

// checkValue checks the next value against t and moves past it.
func (c *jsonChecker) checkValue(t reflect.Type) error {
	c.values++
	if c.values > maxValues {
		return &fieldError{problem: fmt.Sprintf("the request has more than %d values; split it into smaller requests", maxValues)}
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	kind := c.PeekKind()
	kinds, description := expectedJSON(t)
	switch {
	case kind == 'n': // null is valid for every type
		return c.SkipValue()
	case strings.IndexByte(kinds, byte(kind)) < 0: // the wrong type, which is reported below
	case kind == '[':
		return c.checkList(t.Elem())
	case kind == '{':
		return c.checkObject(t)
	default:
		leaf, err := c.ReadValue()
		if err != nil || !c.decodeLeaves || t.Kind() == reflect.String || json.Unmarshal(leaf, reflect.New(t).Interface()) == nil {
			return err
		}
	}
	return &fieldError{problem: "expected " + description}
}

// checkList checks the elements and length of the array at the current position.
func (c *jsonChecker) checkList(element reflect.Type) error {
	limit := maxStrings
	if element.Kind() == reflect.Struct {
		limit = maxObjects
	}
	_, _ = c.ReadToken() // the bracket that checkValue has seen
	for i := 0; c.PeekKind() != ']'; i++ {
		if i == limit {
			return &fieldError{problem: fmt.Sprintf("too many entries; the limit is %d", limit)}
		}
		if err := c.checkValue(element); err != nil {
			return prefixPath(fmt.Sprintf("[%d]", i), err)
		}
	}
	_, err := c.ReadToken()
	return err
}

// checkObject checks the keys and values of the object at the current position against t.
func (c *jsonChecker) checkObject(t reflect.Type) error {
	_, _ = c.ReadToken() // the brace that checkValue has seen
	object := c.text[c.InputOffset()-1:]
	for c.PeekKind() != '}' {
		key, err := c.readString()
		if err != nil {
			return err
		}
		field, err := fieldType(t, key)
		if err == nil {
			err = c.checkValue(field)
		}
		if err != nil {
			if e, ok := errors.AsType[*fieldError](err); ok && t == reflect.TypeFor[Attachment]() {
				e.problem += attachmentSuffix(attachmentName(object))
			}
			return prefixPath(fmt.Sprintf(".%.100s", mail.Printable(key)), err)
		}
	}
	_, err := c.ReadToken()
	return err
}

// readString reads a key or a value that is known to be a string. One that is too long to be a field name is only
// shortened, not decoded.
func (c *jsonChecker) readString() (string, error) {
	const longest = 1000
	quoted, err := c.ReadValue()
	if len(quoted) > longest {
		return string(quoted[1:min(len(quoted)-1, longest)]), nil
	}
	if err == nil {
		quoted, err = jsontext.AppendUnquote(nil, quoted)
	}
	return string(quoted), err
}

// prefixPath prepends path to the path of err, if that is a fieldError.
func prefixPath(path string, err error) error {
	if e, ok := errors.AsType[*fieldError](err); ok {
		e.path = path + e.path
	}
	return err
}

// attachmentName returns the name in the attachment object at the start of text, or "".
func attachmentName(text []byte) (name string) {
	c := newJSONChecker(text, false)
	for _, err := c.ReadToken(); err == nil && c.PeekKind() == '"'; err = c.SkipValue() {
		key, _ := c.readString() // SkipValue fails too
		kind := c.PeekKind()
		if kind == '{' || kind == '[' {
			return ""
		}
		if kind == '"' && strings.EqualFold(key, "name") {
			name, _ = c.readString()
			return name
		}
	}
	return ""
}

// fieldType returns the type of the value under a key of a map or struct.
func fieldType(t reflect.Type, key string) (reflect.Type, error) {
	if t.Kind() == reflect.Map {
		return t.Elem(), nil
	}
	var names []string
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if strings.EqualFold(name, key) {
			return f.Type, nil
		}
		names = append(names, name)
	}
	return nil, &fieldError{problem: "unknown field; valid fields are " + strings.Join(names, ", ")}
}

// expectedJSON returns the values of jsontext.Kind that a type accepts, and a description for errors.
func expectedJSON(t reflect.Type) (kinds, description string) {
	switch {
	case t == reflect.TypeFor[api.Time]():
		return `"`, "an RFC 3339 timestamp, such as 2026-12-24T18:00:00Z"
	case t == reflect.TypeFor[[]byte]():
		return `"`, "base64 in the standard alphabet with padding, such as JVBERg=="
	case t.Kind() == reflect.Slice:
		return "[", "an array"
	case t.Kind() == reflect.Map, t.Kind() == reflect.Struct:
		return "{", "an object"
	case t.Kind() == reflect.String:
		return `"`, "a string"
	case t.Kind() == reflect.Bool:
		return "tf", "true or false"
	}
	return "0", "an integer"
}
