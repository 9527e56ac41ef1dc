package schema

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"quorumta/config/strict"
	"quorumta/internal/lazyregexp"
)

// Schema holds the keys that a struct type declares.
type Schema struct {
	root *Key
	// byPath maps paths without list markers to keys. A map is found both with and without NAME.
	byPath map[string]*Key
	// aliased holds the keys that have a legacy name.
	aliased []*Key
}

// New returns the schema of the struct type T. It panics if a declaration is invalid.
func New[T any]() *Schema {
	s := &Schema{root: &Key{field: reflect.StructField{Type: reflect.TypeFor[T]()}}, byPath: map[string]*Key{}}
	s.declareKeys(s.root)
	return s
}

// Keys returns the keys that the reference lists, in the order of their declarations.
func (s *Schema) Keys() []*Key { return appendDocumented(nil, s.root) }

func appendDocumented(all []*Key, section *Key) []*Key {
	for _, k := range section.Keys {
		if !k.isGroup() {
			all = append(all, k)
		}
		if k.tag("like") == "" {
			all = appendDocumented(all, k)
		}
	}
	return all
}

// listIndex matches a list marker in a key path.
var listIndex = lazyregexp.New(`\[\d*\]`)

// Find returns the key at a path in standard names, such as "routers[2].hosts" or "nets.trusted", or nil. List
// markers are optional.
func (s *Schema) Find(path string) *Key {
	found := ""
	for name := range strings.SplitSeq(listIndex.ReplaceAllString(path, ""), ".") {
		if s.byPath[strict.JoinPath(found, "NAME")] != nil {
			name = "NAME"
		}
		found = strict.JoinPath(found, name)
	}
	return s.byPath[found]
}

// Form returns whether the value at a path is plain text, a template or an expression.
func (s *Schema) Form(path string) strict.Form {
	k := s.Find(path)
	if k == nil || listIndex.ReplaceAllString(k.Path, "") == listIndex.ReplaceAllString(path, "")+".NAME" { // a map itself is plain
		return strict.Plain
	}
	return k.Form
}

// IsLocal reports whether a top-level key, under either of its names, is node-specific.
func (s *Schema) IsLocal(name string) bool {
	k := s.byPath[s.Standard("", name)]
	return k != nil && k.parent == s.root && k.Local
}

// Applied returns the names of the outermost keys that take effect at the given time.
func (s *Schema) Applied(when Apply) (names []string) {
	for _, top := range s.root.Keys {
		if top.Apply == when {
			names = append(names, top.Name)
			continue
		}
		for _, k := range top.Keys {
			if k.Apply == when {
				names = append(names, top.Name+"."+k.Name)
			}
		}
	}
	return names
}

// declareKeys adds the keys of a section, and those below them.
func (s *Schema) declareKeys(section *Key) {
	of := elementType(section.field.Type)
	if of.Kind() != reflect.Struct || isScalar(of) {
		return
	}
	for field := range of.Fields() {
		name := field.Tag.Get("yaml")
		if name == "" {
			continue
		}
		k := &Key{Path: strict.JoinPath(section.Path, name), Name: name, parent: section, field: field}
		s.byPath[strings.ReplaceAll(k.Path, "[]", "")] = k
		if field.Type.Kind() == reflect.Map {
			k.Path += ".NAME"
			s.byPath[strings.ReplaceAll(k.Path, "[]", "")] = k
		} else if field.Type.Kind() == reflect.Slice && isSection(field.Type.Elem()) {
			k.Path += "[]"
		}
		k.readTags()
		k.readTreatment()
		k.readConstraints()
		k.readDocumentation()
		k.Display = Display(k.oneOf("show", "shown", "hidden", "expression", "result", "url", "host", "program"))
		k.Display = cmp.Or(k.Display, k.impliedDisplay())
		if k.Legacy != "" {
			s.aliased = append(s.aliased, k)
		}
		section.Keys = append(section.Keys, k)
		s.declareKeys(k)
	}
}

// readTreatment reads the tags that say how the program treats the key.
func (k *Key) readTreatment() {
	k.Legacy, k.Choices = k.tag("legacy"), strings.Fields(k.tag("choices"))
	k.Local = k.oneOf("scope", "node") != "" || k.parent.Local
	k.Apply = cmp.Or(Apply(k.oneOf("apply", "reload", "bootstrap")), k.parent.Apply)
	k.Secret = Secret(k.oneOf("secret", "password", "hash", "dsn", "url", "named", "whole"))
	k.Preview = cmp.Or(Preview(k.oneOf("preview", "evaluated", "irrelevant")), Unevaluated)
	if k.Local {
		k.Preview = LeftOut
	}
	topLevel := k.parent.parent == nil
	if k.tag("scope") != "" && !topLevel {
		k.invalid("only a top-level key can be node-specific")
	}
	if k.tag("apply") != "" && !topLevel && (!k.parent.isGroup() || k.parent.parent.parent != nil) {
		k.invalid("a reload compares only top-level keys and the keys of top-level groups")
	}
	for i, word := range strings.Fields(k.tag("path")) {
		flag := map[string]*bool{"secret": &k.Use.Secret, "own": &k.Use.Own, "table": &k.Use.Table, "per_domain": &k.Use.PerDomain}[word]
		switch {
		case i == 0 && slices.Contains([]PathKind{File, Directory, Socket, Program, Output}, PathKind(word)):
			k.Use.Kind = PathKind(word)
		case i > 0 && flag != nil:
			*flag = true
		default:
			k.invalid("unexpected word " + word + " in the path tag")
		}
	}
}

// readDocumentation reads the tags that describe the key, and derives its form from the type.
func (k *Key) readDocumentation() {
	markdown := func(tag string) string { return strings.ReplaceAll(k.tag(tag), "~", "`") }
	k.Description, k.Type, k.Default = markdown("doc"), cmp.Or(markdown("type"), k.impliedType()), markdown("unset")
	if k.Default == "" {
		switch {
		case k.required:
			k.Default = "required"
		case k.tag("default") != "":
			k.Default = "`" + strings.Trim(k.tag("default"), "'") + "`"
		case k.field.Type.Kind() == reflect.Bool:
			k.Default = "`false`"
		default:
			k.Default = "none"
		}
	}
	switch strings.TrimSuffix(strings.TrimPrefix(k.Type, "list of "), "s") {
	case "condition", "expression":
		k.Form = strict.Expression
	case "template":
		k.Form = strict.Template
	}
	if k.Description == "" && !k.isGroup() {
		k.invalid("the doc tag is missing")
	}
	if rule := k.describeRange("`"); rule != "" {
		subject := "The value "
		if k.field.Type.Kind() == reflect.Slice {
			subject = "Each entry "
		} else if k.zeroIsUnset && !k.inRange(0) {
			rule += " (0 means unset)"
		}
		first, rest, found := strings.Cut(strings.TrimSuffix(k.Description, "."), ". ")
		k.Description = first + ". " + subject + rule
		if found {
			k.Description += ". " + rest
		}
	}
}

// impliedType returns the type that the reference shows for a key without a type tag.
func (k *Key) impliedType() string {
	of := elementType(k.field.Type)
	name := "string"
	switch {
	case len(k.Choices) > 0:
		return "`" + strings.Join(k.Choices, "`, `") + "`"
	case strings.HasSuffix(k.Path, "[]"):
		return "list"
	case isScalar(of):
		name = strings.ToLower(of.Name())
	case of.Kind() == reflect.Struct:
		name = "section"
	case of.Kind() == reflect.Bool:
		name = "boolean"
	case of.Kind() != reflect.String:
		name = "number"
	case k.Use.Kind != "":
		name = "path"
	}
	if k.field.Type.Kind() == reflect.Slice && !isScalar(k.field.Type) {
		return "list of " + name + "s"
	}
	return name
}

// impliedDisplay returns the Display of a key without a show tag. Free text is hidden.
func (k *Key) impliedDisplay() Display {
	of := elementType(k.field.Type)
	switch {
	case isSection(of):
		return Section
	case k.Secret == Hash || k.Form == strict.Expression && k.Secret == "":
		return Expression
	case k.Secret != "":
		return Hidden
	case k.Use.Kind == Program:
		return Command
	case len(k.Choices) > 0 || k.Use.Kind != "" || slices.Contains([]reflect.Kind{reflect.Bool, reflect.Int, reflect.Int64, reflect.Float64}, of.Kind()):
		return Shown
	}
	return Hidden
}

// oneOf returns the value of a tag, which must be empty or one of the allowed words.
func (k *Key) oneOf(tag string, allowed ...string) string {
	word := k.tag(tag)
	if word != "" && !slices.Contains(allowed, word) {
		k.invalid(fmt.Sprintf("the %s tag is %q, but must be one of %v", tag, word, allowed))
	}
	return word
}

func (k *Key) invalid(reason string) {
	panic("schema: invalid declaration of " + k.Path + ": " + reason)
}

// elementType returns the type of the innermost values of a pointer, list or map.
func elementType(of reflect.Type) reflect.Type {
	for !isScalar(of) && (of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice || of.Kind() == reflect.Map) {
		of = of.Elem()
	}
	return of
}

// isScalar reports whether values of a type are parsed from a single string.
func isScalar(of reflect.Type) bool {
	return reflect.PointerTo(of).Implements(reflect.TypeFor[strict.Scalar]())
}

func isSection(of reflect.Type) bool { return of.Kind() == reflect.Struct && !isScalar(of) }
