package strict

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/memo"
)

// Scalar is implemented by types that are parsed from a single string.
type Scalar interface {
	Parse(s string) error
}

// lenientScalar is implemented by scalars that accept some texts only by ignoring a part of them.
type lenientScalar interface {
	CheckWhole(s string) error
}

// Grouped is implemented by lists whose entries are strings or lists of strings.
type Grouped interface {
	SetGroups(groups [][]string)
}

// SingleEntryList is implemented by lists whose only entry may be written without the list.
type SingleEntryList interface {
	AllowSingleEntry()
}

// Shorthand is implemented by sections that may be abbreviated to one of their fields. The method returns a
// pointer to that field.
type Shorthand interface {
	Shorthand() any
}

// Decoder converts a YAML tree to a Go value. It continues after an error, so that all errors are reported
// together, and records each value's position.
type Decoder struct {
	// Memo, if set, caches the parsed files and what is built from them.
	Memo *memo.Store
	// File is the name of the main file, as shown in errors.
	File string
	// Positions maps a key path, such as "routers[0].hosts", to its position.
	Positions map[string]Position
	// Errors holds the errors found so far.
	Errors ConfigErrors
	// Ignored maps the path of each value that was read only in part to an explanation.
	Ignored map[string]string
	// Suggest returns a hint for an unknown word, given the known ones.
	Suggest func(word string, known []string) string
	// Files maps each node from an included file to that file's name.
	Files map[*yaml.Node]string
	// failedPaths holds the paths of the values that failed to decode, and of their ancestors.
	failedPaths map[string]bool
	// typographyHints holds the hints for the keys and values that start with typographic punctuation.
	typographyHints map[Position]string
	// defaults caches the results of defaultsOf.
	defaults map[reflect.Type][]fieldDefault
	// Environment expands ${env.NAME}. If it is nil, nothing is expanded.
	Environment *Environment
	// StandardName maps an alias of a key in the section at a path to the name in the key's
	// struct tag. Paths always use that name. If it is nil, keys have no aliases.
	StandardName func(path, key string) string
}

// Position is a one-based line and column. File is "" for the decoder's main file.
type Position struct {
	File         string
	Line, Column int
}

// PositionOf returns the position at which a node's text starts, after any opening quote.
func (d *Decoder) PositionOf(n *yaml.Node) Position {
	p := Position{d.Files[n], n.Line, n.Column}
	if n.Style&(yaml.DoubleQuotedStyle|yaml.SingleQuotedStyle) != 0 {
		p.Column++
	}
	return p
}

// AddError records an error at a position. Values of environment variables in the message are replaced by their
// references.
func (d *Decoder) AddError(p Position, message, hint string) { d.addError(p, message, hint, false) }

// AddEnvironmentError is like AddError, for an error that an environment variable causes.
func (d *Decoder) AddEnvironmentError(p Position, message, hint string) {
	d.addError(p, message, hint, true)
}

// addError implements AddError and AddEnvironmentError.
func (d *Decoder) addError(p Position, message, hint string, environment bool) {
	if d.Environment.failedAt(p) {
		return // the expansion error has already been reported
	}
	message = d.Environment.explainEmptyVariable(p, d.Environment.redact(p, message))
	hint = d.Environment.redact(p, hint)
	if m := shellVariable.FindStringSubmatch(message); m != nil {
		hint = "environment variables are written as ${env." + m[1] + "}"
	}
	if !strings.Contains(message, "quotes") { // the errors of expressions include their advice
		hint = cmp.Or(d.typographyHints[p], hint)
	}
	f := ConfigError{File: p.File, Line: p.Line, Column: p.Column, Message: message, Hint: hint, FromEnvironment: environment || d.Environment.substitutedAt(p)}
	if f.File == "" {
		f.File = d.File
	}
	d.Errors = append(d.Errors, f)
}

// failDecode records an error for a value that cannot be decoded, and marks it and its ancestors as broken.
func (d *Decoder) failDecode(path, message, hint string) {
	if d.failedPaths == nil {
		d.failedPaths = map[string]bool{}
	}
	for parent := path; parent != "" && !d.failedPaths[parent]; parent = parent[:max(strings.LastIndexAny(parent, ".["), 0)] {
		d.failedPaths[parent] = true
	}
	d.AddErrorAt(path, message, hint)
}

// FailedToDecode reports whether the value at path, or one inside it, could not be decoded. Further errors
// about it would be misleading.
func (d *Decoder) FailedToDecode(path string) bool { return d.failedPaths[path] }

// AddErrorAt records an error at the value with the given path, or at its nearest ancestor that is in the file.
func (d *Decoder) AddErrorAt(path, message, hint string) {
	for {
		if p, ok := d.Positions[path]; ok {
			d.AddError(p, message, hint)
			return
		}
		sep := strings.LastIndexAny(path, ".[")
		if sep < 0 {
			d.AddError(Position{Line: 1, Column: 1}, message, hint)
			return
		}
		path = path[:sep]
	}
}

// Decode decodes n into v, which must be addressable. path is the key path of n. It records the position of each key in
// d.Positions, and any errors in d.Errors.
func (d *Decoder) Decode(n *yaml.Node, v reflect.Value, path string) {
	d.Positions[path] = d.PositionOf(n)
	d.recordTypographyHint(n)
	n = d.expandToCollection(n, v, path)
	if groups, ok := v.Addr().Interface().(Grouped); ok {
		groups.SetGroups(d.decodeGroups(n, path))
		return
	}
	if s, ok := v.Addr().Interface().(Scalar); ok {
		d.decodeScalar(n, s, path)
		return
	}
	if _, ok := v.Addr().Interface().(SingleEntryList); ok && isSingleEntry(n, v) {
		n = &yaml.Node{Kind: yaml.SequenceNode, Line: n.Line, Column: n.Column, Content: []*yaml.Node{n}}
	}
	if w, ok := v.Addr().Interface().(Shorthand); ok && n.Kind != yaml.MappingNode {
		if list := reflect.ValueOf(w.Shorthand()).Elem(); list.Kind() == reflect.Slice &&
			n.Kind == yaml.ScalarNode && !isNull(n) && !envReference.MatchString(n.Value) {
			d.failDecode(path, "expected a list", "write ["+n.Value+"], or {"+yamlKeys(v)[0]+": "+n.Value+"}")
			return
		}
		d.Decode(n, reflect.ValueOf(w.Shorthand()).Elem(), path)
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(d.NewValue(v.Type().Elem()).Addr())
		d.Decode(n, v.Elem(), path)
	case reflect.Struct:
		if n.Kind == yaml.SequenceNode {
			d.failDecode(path, "expected a mapping (key: value), not a list", "expected one of: "+strings.Join(yamlKeys(v), ", "))
			return
		}
		d.forEachPair(n, path, func(key, value *yaml.Node) {
			d.decodeField(v, key, value, path)
		})
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		d.forEachPair(n, path, func(key, value *yaml.Node) {
			item := d.NewValue(v.Type().Elem())
			d.Decode(value, item, JoinPath(path, key.Value))
			v.SetMapIndex(reflect.ValueOf(key.Value), item)
		})
	case reflect.Slice:
		d.decodeSequence(n, v, path)
	case reflect.Int:
		d.decodeInt(n, v, path)
	case reflect.Float64:
		d.decodeFloat(n, v, path)
	case reflect.Bool:
		d.decodeBool(n, v, path)
	case reflect.String:
		if s, ok := d.ScalarText(n, path); ok {
			v.SetString(s)
		}
	default: // ignoring the key would silently discard a setting
		panic("strict: " + path + " is of a type that cannot be read: " + v.Type().String())
	}
}

// decodeField decodes value into the field of struct v that key names, or reports an unknown key.
func (d *Decoder) decodeField(v reflect.Value, key, value *yaml.Node, path string) {
	name := d.keyName(path, key)
	for f, fv := range v.Fields() {
		if tag := f.Tag.Get("yaml"); tag != "" && tag == name {
			d.Decode(value, fv, JoinPath(path, name))
			return
		}
	}
	d.AddError(d.PositionOf(key), "unknown key "+strconv.Quote(key.Value), d.Suggest(key.Value, yamlKeys(v)))
}

// keyName returns the standard name of a key in the section at path.
func (d *Decoder) keyName(path string, key *yaml.Node) string {
	if d.StandardName == nil {
		return key.Value
	}
	return d.StandardName(path, key.Value)
}

// reportDuplicate reports a key that is already set, under the same name or under an alias.
func (d *Decoder) reportDuplicate(first, second *yaml.Node, standard string) {
	at := d.PositionOf(first)
	location := cmp.Or(at.File, d.File) + ":" + strconv.Itoa(at.Line)
	if first.Value == second.Value {
		d.AddError(d.PositionOf(second), "duplicate key "+strconv.Quote(second.Value), "the same key is already set at "+location)
		return
	}
	d.AddError(d.PositionOf(second), fmt.Sprintf("%q and %q (at %s) are two names for the same key", second.Value, first.Value, location),
		"keep only "+strconv.Quote(standard))
}

// yamlKeys returns the YAML keys of struct v.
func yamlKeys(v reflect.Value) (known []string) {
	for f := range v.Fields() {
		if tag := f.Tag.Get("yaml"); tag != "" {
			known = append(known, tag)
		}
	}
	return known
}

// forEachPair calls f for each key and value of a mapping, and reports duplicate keys. Null is treated as an
// empty mapping.
func (d *Decoder) forEachPair(n *yaml.Node, path string, f func(key, value *yaml.Node)) {
	if isNull(n) {
		return
	}
	if n.Kind != yaml.MappingNode {
		hint := "write one key: value pair per line, or {key: value, …}"
		if key := path[strings.LastIndexByte(path, '.')+1:]; n.Value == "true" || n.Value == "yes" || n.Value == "on" {
			hint = "write " + key + ": {} to enable it with default settings"
		}
		d.failDecode(path, "expected a mapping (key: value)", hint)
		return
	}
	seen := map[string]*yaml.Node{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		value := n.Content[i+1]
		name := d.keyName(path, key)
		if first := seen[name]; first != nil {
			d.reportDuplicate(first, key, name)
			continue
		}
		seen[name] = key
		f(key, value)
	}
}

// decodeSequence decodes a list into slice v. Null is treated as an empty list.
func (d *Decoder) decodeSequence(n *yaml.Node, v reflect.Value, path string) {
	v.Set(reflect.MakeSlice(v.Type(), 0, 0))
	if isNull(n) {
		return
	}
	if n.Kind != yaml.SequenceNode {
		hint := `write [a, b], or one entry per line starting with "- "`
		if n.Kind == yaml.ScalarNode && !strings.ContainsAny(n.Value, " ,:{}[]$") {
			hint = "write [" + n.Value + "]"
		}
		d.failDecode(path, "expected a list", hint)
		return
	}
	for i, value := range n.Content {
		item := d.NewValue(v.Type().Elem())
		d.Decode(value, item, path+"["+strconv.Itoa(i)+"]")
		v.Set(reflect.Append(v, item))
	}
}

// decodeGroups decodes a list whose entries are hosts or lists of hosts.
func (d *Decoder) decodeGroups(n *yaml.Node, path string) [][]string {
	if n.Kind != yaml.SequenceNode {
		d.failDecode(path, "expected a list of hosts", "for example: hosts: [mail1.example:25, mail2.example:25]")
		return nil
	}
	var out [][]string
	for i, value := range n.Content {
		at := path + "[" + strconv.Itoa(i) + "]"
		if value.Kind == yaml.SequenceNode {
			var group []string
			d.Decode(value, reflect.ValueOf(&group).Elem(), at)
			out = append(out, group)
			continue
		}
		var host string
		d.Decode(value, reflect.ValueOf(&host).Elem(), at)
		out = append(out, []string{host})
	}
	return out
}

// decodeScalar passes a node's text to s.Parse and records any error.
func (d *Decoder) decodeScalar(n *yaml.Node, s Scalar, path string) {
	text, ok := d.ScalarText(n, path)
	if !ok {
		return
	}
	if err := s.Parse(text); err != nil {
		d.failDecode(path, strconv.Quote(text)+" is not a valid value", err.Error())
		return
	}
	if l, ok := s.(lenientScalar); ok && d.Ignored != nil {
		if err := l.CheckWhole(text); err != nil {
			d.Ignored[path] = err.Error()
		}
	}
}

// decodeInt decodes a decimal integer into v.
func (d *Decoder) decodeInt(n *yaml.Node, v reflect.Value, path string) {
	text, ok := d.ScalarText(n, path)
	if !ok {
		return
	}
	i, err := strconv.Atoi(text)
	if err != nil {
		d.failDecode(path, strconv.Quote(text)+" is not a valid number", "")
		return
	}
	v.SetInt(int64(i))
}

// decodeFloat decodes a finite number into v.
func (d *Decoder) decodeFloat(n *yaml.Node, v reflect.Value, path string) {
	text, ok := d.ScalarText(n, path)
	if !ok {
		return
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
		d.failDecode(path, strconv.Quote(text)+" is not a valid number", "")
		return
	}
	v.SetFloat(f)
}

// decodeBool decodes "true" or "false" into v and rejects all other spellings.
func (d *Decoder) decodeBool(n *yaml.Node, v reflect.Value, path string) {
	text, ok := d.ScalarText(n, path)
	if !ok {
		return
	}
	if text != "true" && text != "false" {
		hint := "write true or false"
		if canonical, ok := booleanSpellings[strings.ToLower(text)]; ok {
			hint = "write " + canonical
		}
		d.failDecode(path, strconv.Quote(text)+" is not a valid boolean", hint)
		return
	}
	v.SetBool(text == "true")
}

// booleanSpellings maps common ways of writing a boolean to the accepted one, for hints.
var booleanSpellings = map[string]string{
	"yes": "true", "on": "true", "1": "true", "no": "false", "off": "false", "0": "false", "true": "true", "false": "false",
}

// ScalarText returns a scalar's literal text with environment variables expanded, or records an error and returns
// false. It bypasses YAML's conversion to numbers and booleans.
func (d *Decoder) ScalarText(n *yaml.Node, path string) (string, bool) {
	switch {
	case isNull(n):
		d.failDecode(path, "the value is missing", "")
	case n.Kind == yaml.ScalarNode && strings.HasPrefix(n.Tag, "!") && !strings.HasPrefix(n.Tag, "!!"):
		d.failDecode(path, "a value that starts with ! must be quoted", "write '"+n.Tag+"…', because YAML reads an unquoted ! as a tag")
	case n.Kind == yaml.ScalarNode && n.Anchor == "":
		return d.expandVariables(n, path)
	case isBracketedHost(n):
		message, hint := explainBracketedHost(n.Content[0].Content[0].Value, n.Content[1].Value)
		d.failDecode(path, message, hint)
	case n.Kind == yaml.MappingNode:
		d.failDecode(path, "expected a single value, not a mapping", `quote the value if it contains ": " or starts with {`)
	case n.Kind == yaml.SequenceNode:
		d.failDecode(path, "expected a single value, not a list", "quote the value if it starts with [")
	default:
		d.failDecode(path, "YAML anchors and aliases are not supported", "quote the value if it starts with * or &")
	}
	return "", false
}

// isNull reports whether n is a YAML null.
func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.Tag == "!!null" }

// JoinPath appends a key name to a key path.
func JoinPath(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}

// isSingleEntry reports whether n has the form of one entry of list.
func isSingleEntry(n *yaml.Node, list reflect.Value) bool {
	if list.Type().Elem().Kind() == reflect.String {
		return n.Kind == yaml.ScalarNode && !isNull(n)
	}
	return n.Kind == yaml.MappingNode
}
