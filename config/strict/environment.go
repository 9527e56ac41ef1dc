package strict

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/lazyregexp"
)

// Form specifies how a string value is interpreted.
type Form uint8

const (
	// Plain values are literal text.
	Plain Form = iota
	// Template values contain expressions, each written as ${…}.
	Template
	// Expression values consist of one expression.
	Expression
)

// Environment expands ${env.NAME} in configuration values. A variable's value is never parsed as YAML or as an
// expression: it is substituted after YAML parsing, and expressions and templates refer to it by name, as
// env.NAME.
//
// An Environment is filled during decoding and belongs to the Decoder's goroutine.
type Environment struct {
	// StandIn, if set, may supply the value of the unset variables at a key path.
	StandIn func(path string) (value string, ok bool)

	lookupEnv func(name string) (value string, ok bool)
	form      func(path string) Form
	// referenced holds the variables that expressions use, filled the substitutions made, and missing the positions
	// where substitution failed.
	referenced    map[string]string
	substitutions []substitution
	missing       map[Position]bool
	// written holds the values that refer to variables, by key path, and unset the uses of StandIn.
	written map[string]string
	unset   []UnsetVariable
}

// UnsetVariable is an unset variable that the value at a key path refers to.
type UnsetVariable struct{ Path, Name string }

// NewEnvironment returns an Environment that looks up variables with find. form returns the Form of the value
// at a key path.
func NewEnvironment(find func(string) (string, bool), form func(string) Form) *Environment {
	return &Environment{lookupEnv: find, form: form, referenced: map[string]string{}, missing: map[Position]bool{}, written: map[string]string{}}
}

// substitution records a value that came from variables, and how it is written in the file.
type substitution struct {
	at             Position
	value, written string
}

var (
	// envReference matches ${env.NAME} with an optional shell-style default for an unset or empty variable.
	envReference = lazyregexp.New(`\$\{env\.([A-Za-z_][A-Za-z0-9_]*)(:-([^}]*))?\}`)
	// envVariable matches env.NAME in an expression.
	envVariable = lazyregexp.New(`\benv\.([A-Za-z_][A-Za-z0-9_]*)`)
	// shellVariable matches $NAME and ${NAME}, a common mistake.
	shellVariable = lazyregexp.New(`\$\{?([A-Z_][A-Z0-9_]*)\b`)
)

// expandedTag marks nodes whose text came from variables, so that it is not expanded again.
const expandedTag = "!!given"

// ReferencedVariables returns the variables that the file's expressions and templates refer to and that are set.
func (e *Environment) ReferencedVariables() map[string]string { return maps.Clone(e.referenced) }

// Redact replaces the values of variables in text with their references. Values shorter than minRedactLength
// are left alone.
func (e *Environment) Redact(text string) string { return e.redact(Position{}, text) }

// IsSubstituted reports whether the value at p came from environment variables.
func (e *Environment) IsSubstituted(p Position) bool {
	return slices.ContainsFunc(e.substitutions, func(f substitution) bool { return f.at == p })
}

// OriginalText returns the value at a key path as the file has it, given its expanded text.
func (e *Environment) OriginalText(path, expanded string) string {
	if e != nil && e.written[path] != "" {
		return e.written[path]
	}
	return expanded
}

// UnsetVariables returns the variables for which StandIn has supplied a value.
func (e *Environment) UnsetVariables() []UnsetVariable { return slices.Clone(e.unset) }

// lookupOrStandIn is like lookup, but gets a placeholder for an unset variable at a key path from e.StandIn, and then
// records the variable in e.unset.
func (e *Environment) lookupOrStandIn(path, name string) (string, bool) {
	value, ok := e.lookup(name)
	if ok || e.StandIn == nil {
		return value, ok
	}
	value, ok = e.StandIn(path)
	if use := (UnsetVariable{path, name}); ok && !slices.Contains(e.unset, use) {
		e.unset = append(e.unset, use)
	}
	return value, ok
}

// lookup returns a variable's value without trailing newlines, which values taken from files and commands
// often have.
func (e *Environment) lookup(name string) (string, bool) {
	v, ok := e.lookupEnv(name)
	return strings.TrimRight(v, "\r\n"), ok
}

// expandVariables returns a scalar's text with its variable references expanded. It records an error and
// returns false if one cannot be expanded.
func (d *Decoder) expandVariables(n *yaml.Node, path string) (string, bool) {
	e := d.Environment
	if e == nil || n.Tag == expandedTag || !strings.Contains(n.Value, "env.") {
		return n.Value, true
	}
	at := d.PositionOf(n)
	form := e.form(path)
	e.written[path] = n.Value
	var text strings.Builder
	rest := 0
	ok := true
	for _, m := range envReference.FindAllStringSubmatchIndex(n.Value, -1) {
		current := at
		current.Column += m[0]
		value, reason, hint := e.expandReference(path, form, envReference.FindStringSubmatch(n.Value[m[0]:m[1]]))
		if reason != "" {
			d.AddEnvironmentError(current, reason, hint)
			ok = false
		} else if form == Plain {
			e.substitutions = append(e.substitutions, substitution{at, value, n.Value[m[0]:m[1]]})
		}
		text.WriteString(n.Value[rest:m[0]] + value)
		rest = m[1]
	}
	text.WriteString(n.Value[rest:])
	if !ok {
		e.missing[at] = true
		return "", false
	}
	if form == Plain {
		e.recordNamedVariables(path, envReference.ReplaceAllString(n.Value, ""))
		e.substitutions = append(e.substitutions, substitution{at, text.String(), n.Value})
	} else {
		e.recordNamedVariables(path, n.Value)
	}
	return text.String(), true
}

// expandReference returns the replacement for one variable reference, given its submatches, or else an error
// message and a hint.
func (e *Environment) expandReference(path string, form Form, m []string) (text, reason, hint string) {
	// The submatches of envReference are the name, ":-DEFAULT" and DEFAULT.
	name := m[1]
	hasDefault := m[2] != ""
	value, isSet := e.lookup(name)
	if !isSet && !hasDefault {
		value, isSet = e.lookupOrStandIn(path, name)
	}
	switch {
	case form == Expression:
		return "", "environment variables are written without ${…} inside an expression", "write env." + name + " without quotes"
	case value == "" && hasDefault && form == Template:
		return "${" + strconv.Quote(m[3]) + "}", "", ""
	case value == "" && hasDefault:
		return m[3], "", ""
	case !isSet:
		return "", "the environment variable " + name + " is not set", "set it in the node's environment, or give a default with ${env." + name + ":-DEFAULT}"
	case !utf8.ValidString(value) || strings.ContainsRune(value, 0):
		return "", "the environment variable " + name + " is not valid UTF-8", ""
	case form == Template:
		return "${env." + name + "}", "", ""
	}
	return value, "", ""
}

// recordNamedVariables adds the variables that text refers to, if they are set, to e.referenced.
func (e *Environment) recordNamedVariables(path, text string) {
	for _, m := range envVariable.FindAllStringSubmatch(text, -1) {
		if value, ok := e.lookupOrStandIn(path, m[1]); ok {
			e.referenced[m[1]] = value
		}
	}
}

// failedAt reports whether variable expansion failed for the value at p.
func (e *Environment) failedAt(p Position) bool { return e != nil && e.missing[p] }

// expandToCollection converts a scalar with variable references to a list, or to a mapping of NAME=VALUE pairs, if v
// expects one. Items are separated by white space or commas. Other nodes are returned unchanged. It records the items
// as substitutions in d.Environment, and an error for an invalid pair.
func (d *Decoder) expandToCollection(n *yaml.Node, v reflect.Value, path string) *yaml.Node {
	if d.Environment == nil || n.Kind != yaml.ScalarNode || !envReference.MatchString(n.Value) || !isScalarCollection(v) || d.Environment.form(path) != Plain {
		return n
	}
	list := &yaml.Node{Kind: yaml.SequenceNode, Line: n.Line, Column: n.Column}
	if v.Kind() == reflect.Map {
		list.Kind = yaml.MappingNode
	}
	text, _ := d.expandVariables(n, path)
	items := strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || r == ',' })
	for i, item := range items {
		if len(items) > 1 {
			d.Environment.substitutions = append(d.Environment.substitutions,
				substitution{d.PositionOf(n), item, "item " + strconv.Itoa(i+1) + " of " + n.Value})
		}
		parts := []string{item}
		if list.Kind == yaml.MappingNode {
			name, value, ok := strings.Cut(item, "=")
			if !ok {
				d.AddError(d.PositionOf(n), strconv.Quote(item)+" is not a valid value", "write NAME=VALUE pairs separated by spaces or commas")
				d.Environment.missing[d.PositionOf(n)] = true
				return list
			}
			parts = []string{name, value}
		}
		for _, part := range parts {
			node := &yaml.Node{Kind: yaml.ScalarNode, Tag: expandedTag, Value: part, Line: n.Line, Column: n.Column, Style: n.Style}
			if file := d.Files[n]; file != "" {
				d.Files[node] = file
			}
			list.Content = append(list.Content, node)
		}
	}
	return list
}

// isScalarCollection reports whether v is a list or map of scalars.
func isScalarCollection(v reflect.Value) bool {
	if _, ok := v.Addr().Interface().(Scalar); ok {
		return false
	}
	if _, ok := v.Addr().Interface().(Grouped); ok {
		return true
	}
	if v.Kind() != reflect.Slice && v.Kind() != reflect.Map {
		return false
	}
	element := reflect.New(v.Type().Elem())
	_, ok := element.Interface().(Scalar)
	return ok || element.Elem().Kind() == reflect.String || element.Elem().Kind() == reflect.Int
}

// explainEmptyVariable rewrites an error message to name the variable if the value at p came from an empty
// one.
func (e *Environment) explainEmptyVariable(p Position, message string) string {
	if e == nil {
		return message
	}
	i := slices.IndexFunc(e.substitutions, func(f substitution) bool { return f.at == p && f.value == "" && f.written != "" })
	switch {
	case i < 0:
		return message
	case strings.HasPrefix(message, `"" `):
		return e.substitutions[i].written + " is empty"
	}
	return e.substitutions[i].written + " is empty: " + message
}

// substitutedAt reports whether the value at p comes from an environment variable.
func (e *Environment) substitutedAt(p Position) bool {
	return e != nil && slices.ContainsFunc(e.substitutions, func(f substitution) bool { return f.at == p && f.value != f.written })
}

// minRedactLength is the length below which a value could as well be an ordinary word of the message.
const minRedactLength = 6

// redact is like Redact, but also hides the values substituted at p, whatever their length.
func (e *Environment) redact(p Position, text string) string {
	if e == nil {
		return text
	}
	known := slices.Clone(e.substitutions)
	slices.SortStableFunc(known, func(a, b substitution) int { return len(b.value) - len(a.value) })
	for _, f := range known {
		if f.value == f.written {
			continue
		}
		if f.value != "" && (f.at == p || len(f.value) >= minRedactLength) {
			text = replaceWord(text, f.value, f.written)
			if escaped := strconv.Quote(f.value); escaped[1:len(escaped)-1] != f.value {
				text = replaceWord(text, escaped[1:len(escaped)-1], f.written)
			}
		}
	}
	return text
}

// replaceWord replaces each occurrence of old that is not part of a longer word.
func replaceWord(text, old, new string) string {
	var out strings.Builder
	for {
		i := strings.Index(text, old)
		if i < 0 {
			return out.String() + text
		}
		before, _ := utf8.DecodeLastRuneInString(text[:i])
		after, _ := utf8.DecodeRuneInString(text[i+len(old):])
		first, _ := utf8.DecodeRuneInString(old)
		last, _ := utf8.DecodeLastRuneInString(old)
		if (isAlphanumeric(before) && isAlphanumeric(first)) || (isAlphanumeric(last) && isAlphanumeric(after)) {
			_, size := utf8.DecodeRuneInString(text[i:])
			out.WriteString(text[:i+size])
			text = text[i+size:]
			continue
		}
		out.WriteString(text[:i] + new)
		text = text[i+len(old):]
	}
}

// isAlphanumeric reports whether r is a letter or digit.
func isAlphanumeric(r rune) bool {
	return r != utf8.RuneError && (unicode.IsLetter(r) || unicode.IsDigit(r))
}
