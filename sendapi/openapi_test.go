package sendapi

import (
	"bytes"
	"encoding/json"
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
)

var update = flag.Bool("update", false, "write openapi.json anew")

// method describes an API method with its request and response types.
type method struct {
	name, summary     string
	request, response reflect.Type
}

func newMethod[Q, A any](name, summary string) method {
	return method{name, summary, reflect.TypeFor[Q](), reflect.TypeFor[A]()}
}

func methods() []method {
	return []method{
		newMethod[Send, Sent]("MessageSend", "Send a message. The call returns once a majority of the cluster has stored it on disk."),
		newMethod[Batch, BatchSent]("MessageSendBatch", "Send a personalized message to each of many recipients."),
		newMethod[Cancel, Cancelled]("MessageCancel", "Cancel a queued message."),
		newMethod[Show, Shown]("MessageShow", "Get the status and history of a message."),
		newMethod[Search, api.Search]("MessageSearch", "Search for messages."),
		newMethod[Count, Counted]("MessageCount", "Count messages, by state and by a tag."),
		newMethod[Follow, Events]("MessageEvents", "Get the next events for all of your messages."),
		newMethod[SuppressionList, Suppressions]("SuppressionList", "List suppressed addresses."),
		newMethod[SuppressionAdd, Suppression]("SuppressionAdd", "Suppress an address."),
		newMethod[SuppressionEnd, Done]("SuppressionEnd", "Remove a suppression."),
		newMethod[WebhookSet, Webhook]("WebhookSet", "Create or update a webhook."),
		newMethod[WebhookList, Webhooks]("WebhookList", "List webhooks."),
		newMethod[WebhookEnd, Done]("WebhookEnd", "Delete a webhook."),
		newMethod[WebhookReplay, Done]("WebhookReplay", "Post all events since a given time again."),
	}
}

type object = map[string]any

// schemas builds JSON schemas from Go types. docs holds the comments of the types and their fields.
type schemas struct {
	docs    map[string]string
	defined object
}

// comments returns the doc comments of all API types and fields.
func comments(t *testing.T) map[string]string {
	t.Helper()
	lastResponse := map[string]string{}
	for _, dir := range []string{".", "../admin/api"} {
		files, err := fs.Glob(os.DirFS(dir), "*.go")
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range files {
			f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, name), nil, parser.ParseComments)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(f, func(n ast.Node) bool {
				if d, ok := n.(*ast.GenDecl); ok && d.Tok == token.TYPE && len(d.Specs) == 1 {
					spec := d.Specs[0].(*ast.TypeSpec)
					lastResponse[spec.Name.Name] = joined(d.Doc)
					if s, ok := spec.Type.(*ast.StructType); ok {
						for _, field := range s.Fields.List {
							for _, name := range field.Names {
								lastResponse[spec.Name.Name+"."+name.Name] = joined(field.Doc)
							}
						}
					}
				}
				return true
			})
		}
	}
	return lastResponse
}

func joined(c *ast.CommentGroup) string { return strings.Join(strings.Fields(c.Text()), " ") }

// schemaOf returns the schema of a type, which for a struct is a reference.
func (s *schemas) schemaOf(t reflect.Type) object {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case t == reflect.TypeFor[api.Time]():
		return object{"type": "string", "format": "date-time"}
	case t == reflect.TypeFor[json.RawMessage]():
		return object{}
	case t == reflect.TypeFor[[]byte]():
		return object{"type": "string", "contentEncoding": "base64"}
	}
	switch t.Kind() {
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Slice:
		return object{"type": "array", "items": s.schemaOf(t.Elem())}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.schemaOf(t.Elem())}
	case reflect.Struct:
		name := t.Name()
		if t.PkgPath() == reflect.TypeFor[api.Event]().PkgPath() && name != "Search" && name != "Found" {
			if published, ok := publishedNames[name]; ok {
				name = published
			}
			name = "Relay" + name
		} else if t.PkgPath() == reflect.TypeFor[api.Event]().PkgPath() {
			name += "Result"
		}
		if s.defined[name] == nil {
			s.defined[name] = object{} // placeholder for recursive types
			properties, needed := object{}, []string{}
			s.fields(t, properties, &needed)
			schema := object{"type": "object", "properties": properties}
			if len(needed) > 0 {
				schema["required"] = needed
			}
			if lastResponse := s.docs[t.Name()]; lastResponse != "" {
				schema["description"] = lastResponse
			}
			s.defined[name] = schema
		}
		return object{"$ref": "#/components/schemas/" + name}
	}
	return object{"type": "integer"}
}

// fields adds the properties of a struct, including embedded ones.
func (s *schemas) fields(t reflect.Type, properties object, needed *[]string) {
	for f := range t.Fields() {
		f := f
		tag, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous && tag == "" {
			continue
		}
		schema := s.schemaOf(f.Type)
		if lastResponse := s.docs[t.Name()+"."+f.Name]; lastResponse != "" {
			schema = maps.Clone(schema)
			schema["description"] = lastResponse
		}
		properties[tag] = schema
		if options == "" {
			*needed = append(*needed, tag)
		}
	}
	for f := range t.Fields() {
		if f := f; f.Anonymous && f.Tag.Get("json") == "" {
			inner, ignored := object{}, []string{}
			of := f.Type
			to := needed
			if of.Kind() == reflect.Pointer {
				of, to = of.Elem(), &ignored
			}
			s.fields(of, inner, to)
			for name, schema := range inner {
				if properties[name] == nil { // outer fields take precedence
					properties[name] = schema
				}
			}
		}
	}
}

// openAPI generates the OpenAPI document from the types.
func openAPI(t *testing.T) []byte {
	t.Helper()
	s := schemas{docs: comments(t), defined: object{}}
	paths := object{}
	content := func(of reflect.Type) object {
		return object{"application/json": object{"schema": s.schemaOf(of)}}
	}
	s.defined["Error"] = object{
		"type": "object", "required": []string{"code", "message"},
		"properties": object{
			"code":    object{"type": "string", "description": "A Connect error code, such as invalid_argument, already_exists or unavailable."},
			"message": object{"type": "string"},
		},
	}
	failure := object{
		"description": "The request failed. If the response has a Retry-After header, you can retry it.",
		"content":     object{"application/json": object{"schema": object{"$ref": "#/components/schemas/Error"}}},
	}
	for _, m := range methods() {
		paths["/v1/"+m.name] = object{"post": object{
			"operationId": m.name, "summary": m.summary,
			"requestBody": object{"required": true, "content": content(m.request)},
			"responses":   object{"200": object{"description": "Success.", "content": content(m.response)}, "default": failure},
		}}
	}
	text, err := json.MarshalIndent(object{
		"openapi": "3.1.0",
		"info": object{
			"title": "quorumta", "version": "1",
			"description": "Send mail and track its delivery. Unknown fields in a request are rejected. Fields may be added to responses.",
		},
		"security": []any{object{"key": []string{}}},
		"paths":    paths,
		"components": object{
			"schemas":         s.defined,
			"securitySchemes": object{"key": object{"type": "http", "scheme": "bearer"}},
		},
	}, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return append(text, '\n')
}

// The served document matches the types and their comments, and lists every method.
func TestOpenAPIMatchesTypes(t *testing.T) {
	want := openAPI(t)
	if *update {
		if err := os.WriteFile("openapi.json", want, 0o644); err != nil {
			t.Fatal(err)
		}
		openAPIDocument = want
	}
	if !bytes.Equal(openAPIDocument, want) {
		t.Error("openapi.json is out of date; run: go test ./sendapi -run OpenAPI -update")
	}
	source, err := os.ReadFile("server.go")
	if err != nil {
		t.Fatal(err)
	}
	var offered, described []string
	for _, m := range regexp.MustCompile(`registerUnary\(s, mux, \w+, "(\w+)", s\.`).FindAllSubmatch(source, -1) {
		offered = append(offered, string(m[1]))
	}
	for _, m := range methods() {
		described = append(described, m.name)
	}
	if !slices.Equal(offered, described) {
		t.Errorf("served methods = %q, documented methods = %q, want them equal", offered, described)
	}
}

// publishedNames maps the admin API's Go types to their released schema names, where the two differ.
var publishedNames = map[string]string{
	"SharedEntry": "Noted", "Rejection": "Refusal", "PolicyAction": "Treatment", "WaitReason": "Waits",
}
