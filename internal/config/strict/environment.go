package strict

import (
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// Form is what a text is to those who read it.
type Form uint8

const (
	// Plain texts mean what they say.
	Plain Form = iota
	// Template texts have expressions in them, each as ${…}.
	Template
	// Expression texts are one.
	Expression
)

// Environment is what ${env.NAME} stands for in the values of a file. What a variable
// holds is a text for good: it is put in behind YAML, and expressions and templates are
// given the variable by its name, as env.NAME.
//
// It is filled while a Decoder reads, and belongs to the same goroutine.
type Environment struct {
	find func(name string) (value string, ok bool)
	form func(path string) Form
	// named are the variables that expressions use, filled the texts that came from
	// variables, and missing the places of those that could not.
	named   map[string]string
	filled  []filling
	missing map[Position]bool
}

// NewEnvironment makes one: find gives a variable, and whether it is set; form says what
// the text at a path is.
func NewEnvironment(find func(string) (string, bool), form func(string) Form) *Environment {
	return &Environment{find: find, form: form, named: map[string]string{}, missing: map[Position]bool{}}
}

// filling is a text that came from variables, and how the file has it.
type filling struct {
	at             Position
	value, written string
}

var (
	// reference is a variable in a text, with what stands for it where it is not set or
	// is empty, as in shells.
	reference = regexp.MustCompile(`\$\{env\.([A-Za-z_][A-Za-z0-9_]*)(:-([^}]*))?\}`)
	// variable is one in an expression.
	variable = regexp.MustCompile(`\benv\.([A-Za-z_][A-Za-z0-9_]*)`)
	// shellVariable is what people write who know shells.
	shellVariable = regexp.MustCompile(`\$\{?([A-Z_][A-Z0-9_]*)\b`)
)

// given marks nodes whose text has come from variables, so that nothing in it is taken
// for another one.
const given = "!!given"

// Named are the variables that expressions and templates of the file name, those that
// are set.
func (e *Environment) Named() map[string]string { return maps.Clone(e.named) }

// Conceal writes the names of variables in the place of what they hold.
func (e *Environment) Conceal(text string) string { return e.conceal(Position{}, text) }

// Filled reports whether the text at a place came from variables.
func (e *Environment) Filled(p Position) bool {
	return slices.ContainsFunc(e.filled, func(f filling) bool { return f.at == p })
}

// value is a variable's, without line ends behind it: files and commands from which
// variables are made have one.
func (e *Environment) value(name string) (string, bool) {
	v, ok := e.find(name)
	return strings.TrimRight(v, "\r\n"), ok
}

// filled is a text with what its variables stand for.
func (d *Decoder) filled(n *yaml.Node, path string) (string, bool) {
	e := d.Environment
	if e == nil || n.Tag == given || !strings.Contains(n.Value, "env.") {
		return n.Value, true
	}
	at, form := d.At(n), e.form(path)
	var text strings.Builder
	rest, ok := 0, true
	for _, m := range reference.FindAllStringSubmatchIndex(n.Value, -1) {
		here := at
		here.Column += m[0]
		value, why, hint := e.standsFor(form, reference.FindStringSubmatch(n.Value[m[0]:m[1]]))
		if why != "" {
			d.Fault(here, why, hint)
			ok = false
		} else if form == Plain {
			e.filled = append(e.filled, filling{at, value, n.Value[m[0]:m[1]]})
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
		e.name(reference.ReplaceAllString(n.Value, ""))
		e.filled = append(e.filled, filling{at, text.String(), n.Value})
	} else {
		e.name(n.Value)
	}
	return text.String(), true
}

// standsFor is what comes into a text in the place of a reference, of which the
// submatches are given; or why nothing can, and what to do.
func (e *Environment) standsFor(form Form, m []string) (text, why, hint string) {
	name, otherwise := m[1], m[2] != ""
	value, set := e.value(name)
	switch {
	case form == Expression:
		return "", "environment variables are written without ${…} inside an expression", "write env." + name + " without quotes"
	case value == "" && otherwise && form == Template:
		return "${" + strconv.Quote(m[3]) + "}", "", ""
	case value == "" && otherwise:
		return m[3], "", ""
	case !set:
		return "", "the environment variable " + name + " is not set", "set it in the node's environment, or give a default with ${env." + name + ":-DEFAULT}"
	case !utf8.ValidString(value) || strings.ContainsRune(value, 0):
		return "", "the environment variable " + name + " is not valid UTF-8", ""
	case form == Template:
		return "${env." + name + "}", "", ""
	}
	return value, "", ""
}

// name notes the variables that an expression is to know.
func (e *Environment) name(text string) {
	for _, m := range variable.FindAllStringSubmatch(text, -1) {
		if value, ok := e.value(m[1]); ok {
			e.named[m[1]] = value
		}
	}
}

// missedAt reports whether a value is not known for want of a variable.
func (e *Environment) missedAt(p Position) bool { return e != nil && e.missing[p] }

// spread makes a list of a text with variables where a list of texts is expected, and
// names with values where those are: what stands between them is white space or a comma.
// Other nodes are returned as they are.
func (d *Decoder) spread(n *yaml.Node, v reflect.Value, path string) *yaml.Node {
	if d.Environment == nil || n.Kind != yaml.ScalarNode || !reference.MatchString(n.Value) || !listed(v) || d.Environment.form(path) != Plain {
		return n
	}
	list := &yaml.Node{Kind: yaml.SequenceNode, Line: n.Line, Column: n.Column}
	if v.Kind() == reflect.Map {
		list.Kind = yaml.MappingNode
	}
	text, _ := d.filled(n, path)
	items := strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || r == ',' })
	for i, item := range items {
		if len(items) > 1 {
			d.Environment.filled = append(d.Environment.filled, filling{d.At(n), item, "item " + strconv.Itoa(i+1) + " of " + n.Value})
		}
		parts := []string{item}
		if list.Kind == yaml.MappingNode {
			name, value, ok := strings.Cut(item, "=")
			if !ok {
				d.Fault(d.At(n), strconv.Quote(item)+" is not a valid value", "write NAME=VALUE pairs separated by spaces or commas")
				d.Environment.missing[d.At(n)] = true
				return list
			}
			parts = []string{name, value}
		}
		for _, part := range parts {
			node := &yaml.Node{Kind: yaml.ScalarNode, Tag: given, Value: part, Line: n.Line, Column: n.Column, Style: n.Style}
			if file := d.Files[n]; file != "" {
				d.Files[node] = file
			}
			list.Content = append(list.Content, node)
		}
	}
	return list
}

// listed reports whether a value is a list of texts, or of texts by their names.
func listed(v reflect.Value) bool {
	if _, ok := v.Addr().Interface().(scalar); ok {
		return false
	}
	if _, ok := v.Addr().Interface().(grouped); ok {
		return true
	}
	if v.Kind() != reflect.Slice && v.Kind() != reflect.Map {
		return false
	}
	item := reflect.New(v.Type().Elem())
	_, ok := item.Interface().(scalar)
	return ok || item.Elem().Kind() == reflect.String || item.Elem().Kind() == reflect.Int
}

// empty says so of a fault's text where the value is empty that a variable has given.
func (e *Environment) empty(p Position, what string) string {
	if e == nil {
		return what
	}
	i := slices.IndexFunc(e.filled, func(f filling) bool { return f.at == p && f.value == "" && f.written != "" })
	switch {
	case i < 0:
		return what
	case strings.HasPrefix(what, `"" `):
		return e.filled[i].written + " is empty"
	}
	return e.filled[i].written + " is empty: " + what
}

// tellable is the length below which a value is as likely a word of ours.
const tellable = 6

// conceal is Conceal for a text about a place: what came from there is hidden whatever
// its length.
func (e *Environment) conceal(p Position, text string) string {
	if e == nil {
		return text
	}
	known := slices.Clone(e.filled)
	slices.SortStableFunc(known, func(a, b filling) int { return len(b.value) - len(a.value) })
	for _, f := range known {
		switch {
		case f.value == f.written:
		case f.value != "" && (f.at == p || len(f.value) >= tellable):
			text = replaceWord(text, f.value, f.written)
			if escaped := strconv.Quote(f.value); escaped[1:len(escaped)-1] != f.value {
				text = replaceWord(text, escaped[1:len(escaped)-1], f.written)
			}
		}
	}
	return text
}

// replaceWord replaces a text in another where it is not a part of a word.
func replaceWord(in, old, new string) string {
	var out strings.Builder
	for {
		i := strings.Index(in, old)
		if i < 0 {
			return out.String() + in
		}
		before, _ := utf8.DecodeLastRuneInString(in[:i])
		after, _ := utf8.DecodeRuneInString(in[i+len(old):])
		first, _ := utf8.DecodeRuneInString(old)
		last, _ := utf8.DecodeLastRuneInString(old)
		if letter(before) && letter(first) || letter(last) && letter(after) {
			_, size := utf8.DecodeRuneInString(in[i:])
			out.WriteString(in[:i+size])
			in = in[i+size:]
			continue
		}
		out.WriteString(in[:i] + new)
		in = in[i+len(old):]
	}
}

func letter(r rune) bool { return r != utf8.RuneError && (unicode.IsLetter(r) || unicode.IsDigit(r)) }
