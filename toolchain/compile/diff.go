package compile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/aymanbagabas/go-udiff"
	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/internal/lazyregexp"
)

// Setting identifies a setting of a configuration.
type Setting struct {
	// Key is the documented key without list markers, such as "routers.hosts" or "nets.NAME".
	Key string
	// Location includes the names of list entries, as in "routers[bank].hosts" or "nets.trusted".
	Location string
}

// IsWithin reports whether s is the setting at place, or part of it.
func (s Setting) IsWithin(place string) bool {
	rest, ok := strings.CutPrefix(s.Location, place)
	return ok && (rest == "" || strings.IndexByte(".[ ", rest[0]) >= 0)
}

// Section returns the top-level key of s.
func (s Setting) Section() string {
	section, _, _ := strings.Cut(s.Key, ".")
	return section
}

// SettingLocations returns the distinct places of the settings, without those that merely enclose another.
func SettingLocations(settings []Setting) (places []string) {
	skip := map[string]bool{}
	for _, s := range settings {
		for i := range len(s.Location) {
			if s.Location[i] == '.' {
				skip[s.Location[:i]] = true
			}
		}
	}
	for _, s := range settings {
		if !skip[s.Location] {
			places = append(places, s.Location)
			skip[s.Location] = true
		}
	}
	return places
}

// settingValue is one scalar, section or list in the text of a configuration.
type settingValue struct {
	Setting
	// id is unique within the text: Location with the indexes of unnamed list entries.
	id string
	// text is the original value of a scalar. names holds the names of a list's entries.
	text  string
	names []string
	node  *yaml.Node
}

// settingValues is a configuration flattened in the order of its text.
type settingValues struct {
	keys keyTable
	root *yaml.Node
	list []settingValue
	byID map[string]int
}

// flatten parses the text of a configuration. It does not expand includes.
func flatten(text []byte) (*settingValues, error) {
	keys := newKeyTable()
	root, err := parseRoot(keys, text)
	v := &settingValues{keys: keys, root: root, byID: map[string]int{}}
	if root != nil {
		v.walk(root, Setting{}, "")
	}
	return v, err
}

// walk adds n and everything below it.
func (v *settingValues) walk(n *yaml.Node, s Setting, id string) {
	add := func(x settingValue) {
		v.byID[x.id] = len(v.list)
		v.list = append(v.list, x)
	}
	switch n.Kind {
	case yaml.MappingNode:
		if v.keys.modes[s.Key] != "" { // an empty section can have a meaning, as "mx: {}" does
			add(settingValue{Setting: s, id: id + "{}", node: n})
		}
		for i := 0; i+1 < len(n.Content); i += 2 {
			name := v.keys.StandardName(s.Key, n.Content[i].Value)
			v.walk(n.Content[i+1], Setting{keyBelow(v.keys, s.Key, name), strings.TrimPrefix(s.Location+"."+name, ".")}, id+"."+name)
		}
	case yaml.SequenceNode:
		var names []string
		named := map[string]bool{}
		for i, x := range n.Content {
			entry := s
			index := "[" + strconv.Itoa(i) + "]"
			if name := entryName(x); name != "" && !named[name] {
				named[name] = true
				names = append(names, name)
				index = "[" + name + "]"
				entry.Location += index
			}
			v.walk(x, entry, id+index)
		}
		if len(n.Content) == 0 { // an empty list replaces the default
			add(settingValue{Setting: s, id: id + "[]", node: n})
		} else if len(names) > 0 {
			add(settingValue{Setting: Setting{s.Key, s.Location + " (order)"}, id: id + " order", names: names, node: n})
		}
	default:
		add(settingValue{Setting: s, id: id, text: n.Value, node: n})
	}
}

// entryName returns the name of a list entry, or "" if it has none.
func entryName(n *yaml.Node) string {
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == "name" {
			return n.Content[i+1].Value
		}
	}
	return ""
}

// find returns the value with the given ID, or nil.
func (v *settingValues) find(id string) *settingValue {
	if i, ok := v.byID[id]; ok {
		return &v.list[i]
	}
	return nil
}

// differsFrom reports whether v differs from its counterpart in another text, which is nil if there is none.
// The order of a list differs only if the entries that both lists have are in a different order.
func (v *settingValue) differsFrom(other *settingValue) bool {
	// names is nil unless v is a list with named entries. Such a list differs only by their order.
	if other == nil || v.names == nil {
		return v.names == nil && (other == nil || v.text != other.text)
	}
	common := func(a, b []string) []string {
		inB := map[string]bool{}
		for _, name := range b {
			inB[name] = true
		}
		return slices.DeleteFunc(slices.Clone(a), func(name string) bool { return !inB[name] })
	}
	return !slices.Equal(common(v.names, other.names), common(other.names, v.names))
}

// ChangedSettings compares the texts of two configurations. changed lists the settings that were added, changed or
// removed. affected lists the settings that refer to a changed network, list or lookup table.
func ChangedSettings(before, after []byte) (changed, affected []Setting, err error) {
	old, err := flatten(before)
	if err != nil {
		return nil, nil, err
	}
	updated, err := flatten(after)
	if err != nil {
		return nil, nil, err
	}
	seen := map[Setting]bool{}
	for _, pair := range [][2]*settingValues{{updated, old}, {old, updated}} {
		for i := range pair[0].list {
			if x := &pair[0].list[i]; !seen[x.Setting] && x.differsFrom(pair[1].find(x.id)) {
				changed = append(changed, x.Setting)
				seen[x.Setting] = true
			}
		}
	}
	return changed, updated.affectedBy(changed, seen), nil
}

// affectedBy returns the settings that refer to a changed network, list or lookup table. It omits those in seen, and adds
// the others to it.
func (v *settingValues) affectedBy(changed []Setting, seen map[Setting]bool) (affected []Setting) {
	references := sync.OnceValue(v.indexReferences)
	handledTables := map[string]bool{}
	for _, s := range changed {
		// The submatches are the section and the name, as in "nets" and "trusted".
		m := tablePlace.FindStringSubmatch(s.Location)
		if m == nil || handledTables[m[0]] {
			continue
		}
		handledTables[m[0]] = true
		for _, i := range references().to(m[1], m[2]) {
			if x := &v.list[i]; !seen[x.Setting] {
				affected = append(affected, x.Setting)
				seen[x.Setting] = true
			}
		}
	}
	return affected
}

// tableReferences holds the values that may refer to a network, list or lookup table, as indexes in list.
type tableReferences struct {
	list []settingValue
	// byName holds the values by their whole text, and expressions those that may have a reference within it.
	byName      map[string][]int
	expressions []int
}

// indexReferences returns the values outside the tables themselves.
func (v *settingValues) indexReferences() tableReferences {
	r := tableReferences{list: v.list, byName: map[string][]int{}}
	for i := range v.list {
		x := &v.list[i]
		if strings.HasSuffix(x.Key, ".name") || tablePlace.MatchString(x.Location) {
			continue
		}
		text := x.text
		if x.Key == "applications.clients" {
			text = strings.TrimPrefix(text, "nets.")
		}
		r.byName[text] = append(r.byName[text], i)
		if tableMention.MatchString(text) {
			r.expressions = append(r.expressions, i)
		}
	}
	return r
}

// to returns the values that refer to the named table of a section, in the order of the text.
func (r tableReferences) to(section, name string) []int {
	found := slices.Clone(r.byName[name])
	qualified := section + "." + name
	indexed := section + "["
	for _, i := range r.expressions {
		if text := r.list[i].text; strings.Contains(text, qualified) || strings.Contains(text, indexed) {
			found = append(found, i)
		}
	}
	slices.Sort(found)
	return found
}

// tableMention matches a text that mentions a network, list or lookup table.
var tableMention = lazyregexp.New(`(nets|lists|lookups)[.\[]`)

// tablePlace matches a place within a network, list or lookup table, and captures its section and name.
var tablePlace = lazyregexp.New(`^(nets|lists|lookups)[.\[]([^.\]]+)`)

// redactedAndChanged replaces hidden in a diff if only the concealed part of a value has changed.
const redactedAndChanged = "(hidden, changed)"

// Diff returns a unified diff of two configurations for an administrator. Secrets are hidden as by Redact,
// but every change is visible: the patterns in a changed expression are shown unless it names a secret, and
// any other change to a hidden value is marked.
func Diff(beforeName, afterName string, before, after []byte) (string, error) {
	old, err := flatten(before)
	if err != nil {
		return "", err
	}
	updated, err := flatten(after)
	if err != nil {
		return "", err
	}
	// Redact the old side first, because the new side is compared with its displayed values.
	for _, pair := range [][2]*settingValues{{old, updated}, {updated, old}} {
		side := pair[0]
		if side.root != nil {
			redactNode(side.keys, side.root, "")
		}
		for i := range side.list {
			setting := &side.list[i]
			if setting.node.Kind != yaml.ScalarNode || !setting.differsFrom(pair[1].find(setting.id)) {
				continue
			}
			previous := old.find(setting.id)
			if mode := side.keys.modes[setting.Key]; isExpression(mode) && !config.HasPassword(setting.text) {
				setScalar(setting.node, displayChangedExpression(mode, setting, previous))
			}
			if side == updated && previous != nil && previous.node.Value == setting.node.Value {
				setScalar(setting.node, strings.ReplaceAll(setting.node.Value, redactedText, redactedAndChanged))
			}
		}
	}
	oldText, err := encodeRoot(old.root)
	if err != nil {
		return "", err
	}
	newText, err := encodeRoot(updated.root)
	return udiff.Unified(beforeName, afterName, string(oldText), string(newText)), err
}

// patternCall matches the text before the argument of a function that takes a pattern.
var patternCall = lazyregexp.New(`\.(matches|startsWith|endsWith|contains)\(\s*[rR]?$`)

// displayChangedExpression returns the expression x for a diff, with its string literals redacted according to mode.
// Patterns stay visible, and a literal that previous lacks is marked as changed. previous is the old version of x, or
// nil.
func displayChangedExpression(mode schema.DisplayMode, x, previous *settingValue) string {
	return redactLiterals(mode, x.Location, hideDefaults(x.text), func(before, content string) string {
		switch {
		case patternCall.MatchString(before):
			return content
		case previous != nil && !slices.ContainsFunc(stringLiteral.FindAllString(previous.text, -1), func(l string) bool { return l[1:len(l)-1] == content }):
			return redactedAndChanged
		}
		return redactedText
	})
}

// placeholder matches what Redact and Diff put in the place of a value or a part of it. Prose such as "the
// sender (hidden) is unknown" does not match.
var placeholder = lazyregexp.New(`(^|["'/?]|:-|^\S+ )\(hidden(, changed)?\)($|["'@?}])`)

// RedactedLocations returns the places of the values that contain a placeholder from Redact or Diff.
func RedactedLocations(text []byte) ([]string, error) {
	v, err := flatten(text)
	var found []Setting
	for _, x := range v.list {
		if placeholder.MatchString(x.text) {
			found = append(found, x.Setting)
		}
	}
	return SettingLocations(found), err
}

// RejectRedacted returns an error if a configuration contains the placeholders that Redact puts in the place of
// secrets.
func RejectRedacted(text []byte) error {
	places, err := RedactedLocations(text)
	if len(places) == 0 {
		return err
	}
	return fmt.Errorf(`these settings contain the placeholder "(hidden)": %s. The output of "quorumta cluster config show" hides secrets and cannot be pushed; edit a node's configuration file and run quorumta apply instead`, strings.Join(places, ", "))
}
