package schema

import (
	"encoding/json"
	"reflect"
	"strconv"
	"strings"

	"quorumta/config/strict"
	"quorumta/internal/lazyregexp"
)

// jsonSchema is a JSON Schema (draft 7, which editors support best).
type jsonSchema struct {
	Dialect              string                 `json:"$schema,omitempty"`
	Ref                  string                 `json:"$ref,omitempty"`
	Title                string                 `json:"title,omitempty"`
	Description          string                 `json:"description,omitempty"`
	Markdown             string                 `json:"markdownDescription,omitempty"`
	Deprecated           bool                   `json:"deprecated,omitempty"`
	Type                 []string               `json:"type,omitempty"`
	Enum                 []json.RawMessage      `json:"enum,omitempty"`
	Pattern              string                 `json:"pattern,omitempty"`
	Default              any                    `json:"default,omitempty"`
	Minimum              *float64               `json:"minimum,omitempty"`
	ExclusiveMinimum     *float64               `json:"exclusiveMinimum,omitempty"`
	Maximum              *float64               `json:"maximum,omitempty"`
	Required             []string               `json:"required,omitempty"`
	AnyOf                []*jsonSchema          `json:"anyOf,omitempty"`
	Items                *jsonSchema            `json:"items,omitempty"`
	Properties           map[string]*jsonSchema `json:"properties,omitempty"`
	PatternProperties    map[string]*jsonSchema `json:"patternProperties,omitempty"`
	AdditionalProperties *bool                  `json:"additionalProperties,omitempty"`
	Definitions          map[string]*jsonSchema `json:"definitions,omitempty"`
}

// JSON returns a JSON Schema with which editors complete and check configuration files. It accepts every file
// that the loader accepts. Keys are required only within list entries and optional sections, because an included
// or pushed file has only some of the others. The range of a duration or size is part of its description.
func (s *Schema) JSON(title string) ([]byte, error) {
	files := &jsonSchema{
		Description: "Includes other files, by name or pattern.",
		AnyOf:       []*jsonSchema{typeSchema("string"), {Type: []string{"array"}, Items: typeSchema("string")}},
	}
	root := sectionSchema(s.root)
	root.Dialect = "http://json-schema.org/draft-07/schema#"
	root.Title = title
	root.Properties["include"] = files
	root.Definitions = map[string]*jsonSchema{
		"variable": {Type: []string{"string"}, Pattern: `\$\{env\.`},
		"include":  {Type: []string{"object"}, Properties: map[string]*jsonSchema{"include": files}, AdditionalProperties: new(false)},
	}
	return json.MarshalIndent(root, "", "  ")
}

var markdownLink = lazyregexp.New(`\[([^\]]+)\]\([^)]*\)`)

// Summary returns the key's description, type and default as one paragraph, with links reduced to their text.
func (k *Key) Summary() string {
	return markdownLink.ReplaceAllString(strings.TrimSuffix(k.Description, ".")+". Type: "+k.Type+". Default: "+k.Default+".", "$1")
}

func typeSchema(names ...string) *jsonSchema { return &jsonSchema{Type: names} }

func definitionRef(name string) *jsonSchema { return &jsonSchema{Ref: "#/definitions/" + name} }

func anyOf(all ...*jsonSchema) *jsonSchema { return &jsonSchema{AnyOf: all} }

// sectionSchema returns the schema of a mapping with the keys of section.
func sectionSchema(section *Key) *jsonSchema {
	s := &jsonSchema{Type: []string{"object", "null"}, Properties: map[string]*jsonSchema{}, AdditionalProperties: new(false)}
	for _, k := range section.Keys {
		property := valueSchema(k, k.field.Type)
		if !k.isGroup() {
			property.Description = k.Summary()
			property.Markdown = k.Summary()
		}
		property.Default = k.jsonDefault()
		if k.required && k.LegacyName == "" && !section.isGroup() {
			s.Required = append(s.Required, k.Name)
		}
		s.Properties[k.Name] = property
		if k.LegacyName != "" {
			legacy := valueSchema(k, k.field.Type)
			legacy.Description = "Legacy name of " + k.Name + "."
			legacy.Deprecated = true
			s.Properties[k.LegacyName] = legacy
		}
	}
	return s
}

// valueSchema returns the schema of the values of k that are decoded into the given type.
func valueSchema(k *Key, typ reflect.Type) *jsonSchema {
	text := typeSchema("string", "number", "boolean")
	variable := definitionRef("variable") // the loader takes any scalar as text
	switch x := reflect.New(typ).Interface().(type) {
	case strict.Scalar:
		return text
	case strict.Grouped:
		return listSchema(anyOf(text, listSchema(text)))
	case strict.SingleEntryList:
		return anyOf(listSchema(valueSchema(k, typ.Elem())), valueSchema(k, typ.Elem()))
	case strict.Shorthand:
		return anyOf(sectionSchema(k), valueSchema(k, reflect.TypeOf(x.Shorthand()).Elem()))
	}
	switch typ.Kind() {
	case reflect.Pointer:
		return valueSchema(k, typ.Elem())
	case reflect.Struct:
		return sectionSchema(k)
	case reflect.Slice:
		return listSchema(valueSchema(k, typ.Elem()))
	case reflect.Map:
		return anyOf(&jsonSchema{Type: []string{"object", "null"}, PatternProperties: map[string]*jsonSchema{"": valueSchema(k, typ.Elem())}}, variable)
	case reflect.Bool:
		return anyOf(enumSchema([]string{"true", "false"}), variable)
	case reflect.Int:
		return numberSchema(k, "integer", `^[-+]?[0-9]+$`)
	case reflect.Float64:
		return numberSchema(k, "number", `^[-+0-9.eE]+$`)
	}
	if len(k.Choices) == 0 {
		return text
	}
	if k.AllowsEmpty() {
		return anyOf(enumSchema(k.Choices), variable, &jsonSchema{Type: []string{"string"}, Pattern: "^$"})
	}
	return anyOf(enumSchema(k.Choices), variable)
}

// numberSchema returns the JSON schema of a number in the range of k. kind is its JSON type. A number in quotes only
// has to match pattern, and a variable reference is allowed too.
func numberSchema(k *Key, kind, pattern string) *jsonSchema {
	inRange := &jsonSchema{Type: []string{kind, "string"}, Pattern: pattern, Minimum: k.minimum, ExclusiveMinimum: k.exclusiveMinimum, Maximum: k.maximum}
	s := anyOf(inRange, definitionRef("variable"))
	// 0 means unset, so it is valid although it is outside the range.
	if k.zeroIsUnset && k.field.Type.Kind() != reflect.Slice && !k.inRange(0) {
		s.AnyOf = append(s.AnyOf, enumSchema([]string{"0"}))
	}
	return s
}

// jsonDefault returns the key's constant default as a JSON value, or nil if it has none.
func (k *Key) jsonDefault() any {
	text := k.tag("default")
	if text == "" {
		if k.field.Type.Kind() == reflect.Bool && k.tag("unset") == "" {
			return false
		}
		return nil
	}
	node := strict.ParseTag(text)
	if k.field.Type.Kind() == reflect.String { // YAML would read 0666 and 1.2 as numbers
		return node.Value
	}
	var value any
	if err := node.Decode(&value); err != nil {
		k.panicInvalid(err.Error())
	}
	return value
}

// listSchema returns the schema of a list, which may include files or come from an environment variable.
func listSchema(item *jsonSchema) *jsonSchema {
	return anyOf(&jsonSchema{Type: []string{"array", "null"}, Items: anyOf(item, definitionRef("include"))}, definitionRef("variable"))
}

// enumSchema returns a schema that allows the given words, with and without quotes.
func enumSchema(words []string) *jsonSchema {
	s := &jsonSchema{}
	for _, word := range words {
		if json.Valid([]byte(word)) { // YAML reads it as a number or a boolean
			s.Enum = append(s.Enum, json.RawMessage(word))
		}
		s.Enum = append(s.Enum, json.RawMessage(strconv.Quote(word)))
	}
	return s
}
