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

// IsNodeSpecific reports whether a top-level key, under either of its names, is node-specific.
func (s *Schema) IsNodeSpecific(name string) bool {
	k := s.byPath[s.StandardName("", name)]
	return k != nil && k.parent == s.root && k.NodeSpecific
}

// KeysAppliedAt returns the names of the outermost keys that take effect at the given time.
func (s *Schema) KeysAppliedAt(when ApplyTime) (names []string) {
	for _, top := range s.root.Keys {
		if top.ApplyTime == when {
			names = append(names, top.Name)
			continue
		}
		for _, k := range top.Keys {
			if k.ApplyTime == when {
				names = append(names, top.Name+"."+k.Name)
			}
		}
	}
	return names
}

// declareKeys adds the keys of a section, and those below them.
func (s *Schema) declareKeys(section *Key) {
	typ := elementType(section.field.Type)
	if typ.Kind() != reflect.Struct || isScalar(typ) {
		return
	}
	for field := range typ.Fields() {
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
		k.readBehaviorTags()
		k.readConstraints()
		k.readDocumentation()
		k.Display = DisplayMode(k.enumTag("show", "shown", "hidden", "expression", "result", "url", "host", "program"))
		k.Display = cmp.Or(k.Display, k.impliedDisplay())
		if k.LegacyName != "" {
			s.aliased = append(s.aliased, k)
		}
		section.Keys = append(section.Keys, k)
		s.declareKeys(k)
	}
}

// readBehaviorTags reads the tags that say how the program treats the key. It panics if a tag is invalid.
func (k *Key) readBehaviorTags() {
	k.LegacyName = k.tag("legacy")
	k.Choices = strings.Fields(k.tag("choices"))
	k.NodeSpecific = k.enumTag("scope", "node") != "" || k.parent.NodeSpecific
	k.ApplyTime = cmp.Or(ApplyTime(k.enumTag("apply", "reload", "bootstrap")), k.parent.ApplyTime)
	k.Secret = SecretForm(k.enumTag("secret", "password", "hash", "dsn", "url", "named", "whole"))
	k.Preview = cmp.Or(PreviewCoverage(k.enumTag("preview", "evaluated", "irrelevant")), Unevaluated)
	if k.NodeSpecific {
		k.Preview = NotPushed
	}
	topLevel := k.parent.parent == nil
	if k.tag("scope") != "" && !topLevel {
		k.panicInvalid("only a top-level key can be node-specific")
	}
	if k.tag("apply") != "" && !topLevel && (!k.parent.isGroup() || k.parent.parent.parent != nil) {
		k.panicInvalid("a reload compares only top-level keys and the keys of top-level groups")
	}
	// The path tag is a PathKind followed by flags.
	for i, word := range strings.Fields(k.tag("path")) {
		flag := map[string]*bool{
			"secret": &k.PathUse.Secret, "own": &k.PathUse.IsNodeIdentity, "table": &k.PathUse.Table, "per_domain": &k.PathUse.PerDomain,
		}[word]
		switch {
		case i == 0 && slices.Contains([]PathKind{File, Directory, Socket, Program, Output}, PathKind(word)):
			k.PathUse.Kind = PathKind(word)
		case i > 0 && flag != nil:
			*flag = true
		default:
			k.panicInvalid("unexpected word " + word + " in the path tag")
		}
	}
}

// readDocumentation reads the tags that describe the key, and derives its form from the type. It inserts the allowed
// range after the first sentence of the description, and panics if the doc tag is missing.
func (k *Key) readDocumentation() {
	// A struct tag cannot contain a backquote, so ~ stands for one.
	markdown := func(tag string) string { return strings.ReplaceAll(k.tag(tag), "~", "`") }
	k.Description = markdown("doc")
	k.Type = cmp.Or(markdown("type"), k.impliedType())
	k.Default = markdown("unset")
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
		k.panicInvalid("the doc tag is missing")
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
	typ := elementType(k.field.Type)
	name := "string"
	switch {
	case len(k.Choices) > 0:
		return "`" + strings.Join(k.Choices, "`, `") + "`"
	case strings.HasSuffix(k.Path, "[]"):
		return "list"
	case isScalar(typ):
		name = strings.ToLower(typ.Name())
	case typ.Kind() == reflect.Struct:
		name = "section"
	case typ.Kind() == reflect.Bool:
		name = "boolean"
	case typ.Kind() != reflect.String:
		name = "number"
	case k.PathUse.Kind != "":
		name = "path"
	}
	if k.field.Type.Kind() == reflect.Slice && !isScalar(k.field.Type) {
		return "list of " + name + "s"
	}
	return name
}

// impliedDisplay returns the Display of a key without a show tag. Free text is hidden.
func (k *Key) impliedDisplay() DisplayMode {
	typ := elementType(k.field.Type)
	switch {
	case isSection(typ):
		return DisplaySection
	case k.Secret == SecretHash || (k.Form == strict.Expression && k.Secret == ""):
		return DisplayExpression
	case k.Secret != "":
		return DisplayHidden
	case k.PathUse.Kind == Program:
		return DisplayCommand
	case len(k.Choices) > 0 || k.PathUse.Kind != "" || slices.Contains([]reflect.Kind{reflect.Bool, reflect.Int, reflect.Int64, reflect.Float64}, typ.Kind()):
		return DisplayPlain
	}
	return DisplayHidden
}

// enumTag returns the value of a tag, which must be empty or one of the allowed words.
func (k *Key) enumTag(tag string, allowed ...string) string {
	word := k.tag(tag)
	if word != "" && !slices.Contains(allowed, word) {
		k.panicInvalid(fmt.Sprintf("the %s tag is %q, but must be one of %v", tag, word, allowed))
	}
	return word
}

func (k *Key) panicInvalid(reason string) {
	panic("schema: invalid declaration of " + k.Path + ": " + reason)
}

// elementType returns the type of the innermost values of a pointer, list or map.
func elementType(typ reflect.Type) reflect.Type {
	for !isScalar(typ) && (typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map) {
		typ = typ.Elem()
	}
	return typ
}

// isScalar reports whether values of a type are parsed from a single string.
func isScalar(typ reflect.Type) bool {
	return reflect.PointerTo(typ).Implements(reflect.TypeFor[strict.Scalar]())
}

func isSection(typ reflect.Type) bool { return typ.Kind() == reflect.Struct && !isScalar(typ) }
