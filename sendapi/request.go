package sendapi

import (
	"bytes"
	"encoding/json"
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

// ReadJSON implements admin.JSONReader. Time and memory are proportional to the size of the text.
func (r *request[Q]) ReadJSON(text []byte) {
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	if err := api.CheckUTF8(text); err != nil {
		r.err = InvalidArgument(err)
		return
	}
	if !json.Valid(text) {
		r.err = syntaxError(text)
		return
	}
	err := (&jsonChecker{text: text}).checkValue(reflect.TypeFor[Q]())
	if err == nil {
		err = json.Unmarshal(text, &r.q)
		if err != nil { // a second pass finds the value that is at fault
			if fieldErr := (&jsonChecker{text: text, decodeLeaves: true}).checkValue(reflect.TypeFor[Q]()); fieldErr != nil {
				err = fieldErr
			}
		}
	}
	if err != nil {
		r.err = InvalidArgument(err)
	}
}

// syntaxError describes why the text is not valid JSON.
func syntaxError(text []byte) error {
	var syntax *json.SyntaxError
	if errors.As(json.Unmarshal(text, new(struct{})), &syntax) && !strings.HasPrefix(syntax.Error(), "unexpected end") {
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

// jsonChecker compares valid JSON with a Go type in one pass, without building any values. It rejects
// unknown fields, wrong types and too many values. It never descends deeper than the type does.
type jsonChecker struct {
	text   []byte
	pos    int
	values int
	// decodeLeaves also checks the content of timestamps, base64 strings and numbers.
	decodeLeaves bool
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
	first := c.peek()
	starts, description := expectedJSON(t)
	switch {
	case first == 'n': // null is valid for every type
		c.readScalar()
		return nil
	case strings.IndexByte(starts, first) < 0: // the wrong type, which is reported below
	case first == '[':
		return c.checkList(t.Elem())
	case first == '{':
		return c.checkObject(t)
	default:
		if leaf := c.readScalar(); !c.decodeLeaves || t.Kind() == reflect.String || json.Unmarshal(leaf, reflect.New(t).Interface()) == nil {
			return nil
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
	c.pos++
	for i := 0; c.peek() != ']'; i++ {
		if i == limit {
			return &fieldError{problem: fmt.Sprintf("too many entries; the limit is %d", limit)}
		}
		if err := c.checkValue(element); err != nil {
			return prefixPath(fmt.Sprintf("[%d]", i), err)
		}
	}
	c.pos++
	return nil
}

// checkObject checks the keys and values of the object at the current position against t.
func (c *jsonChecker) checkObject(t reflect.Type) error {
	start := c.pos
	for c.pos++; c.peek() != '}'; {
		quoted := c.readScalar()
		field, err := fieldType(t, quoted)
		if err == nil {
			err = c.checkValue(field)
		}
		if err != nil {
			err = prefixPath(fmt.Sprintf(".%.100s", mail.Printable(unquoteKey(quoted))), err)
			if t == reflect.TypeFor[Attachment]() {
				err.(*fieldError).problem += attachmentSuffix(attachmentName(c.text[start:]))
			}
			return err
		}
	}
	c.pos++
	return nil
}

// peek skips white space and separators, and returns the first byte of the next token.
func (c *jsonChecker) peek() byte {
	for strings.IndexByte(" \t\r\n,:", c.text[c.pos]) >= 0 {
		c.pos++
	}
	return c.text[c.pos]
}

// readScalar returns the string, number or literal at the current position and moves past it.
func (c *jsonChecker) readScalar() []byte {
	start := c.pos
	if c.text[start] != '"' {
		for c.pos < len(c.text) && strings.IndexByte(" \t\r\n,]}", c.text[c.pos]) < 0 {
			c.pos++
		}
		return c.text[start:c.pos]
	}
	for c.pos++; ; {
		rest := c.text[c.pos:]
		end := bytes.IndexByte(rest, '"')
		c.pos += end + 1
		if backslashes := end - len(bytes.TrimRight(rest[:end], `\`)); backslashes%2 == 0 {
			return c.text[start:c.pos]
		}
	}
}

// prefixPath prepends path to the path of a fieldError.
func prefixPath(path string, err error) error {
	e := err.(*fieldError)
	e.path = path + e.path
	return e
}

// unquoteKey decodes an object key. A key that is too long to be a field name is only shortened.
func unquoteKey(quoted []byte) (key string) {
	const longest = 1000
	if len(quoted) > longest || bytes.IndexByte(quoted, '\\') < 0 {
		return string(quoted[1:min(len(quoted)-1, longest)])
	}
	_ = json.Unmarshal(quoted, &key) // the JSON is valid
	return key
}

// attachmentName returns the name in the attachment object at the start of text, or "".
func attachmentName(text []byte) (name string) {
	c := jsonChecker{text: text, pos: 1}
	for c.peek() != '}' {
		key := unquoteKey(c.readScalar())
		if first := c.peek(); first == '{' || first == '[' {
			return ""
		}
		if value := c.readScalar(); strings.EqualFold(key, "name") && value[0] == '"' {
			return unquoteKey(value)
		}
	}
	return ""
}

// fieldType returns the type of the value under a key of a map or struct.
func fieldType(t reflect.Type, quoted []byte) (reflect.Type, error) {
	if t.Kind() == reflect.Map {
		return t.Elem(), nil
	}
	key := unquoteKey(quoted)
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

// expectedJSON returns the bytes with which the JSON of a type can start, and a description for errors.
func expectedJSON(t reflect.Type) (starts, description string) {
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
	return "-0123456789", "an integer"
}
