package schema

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	"quorumta/config/strict"
)

// Key is the declaration of a configuration key.
type Key struct {
	// Path is the full name, in which [] stands for a list entry and NAME for a name that the administrator
	// chooses. Name and LegacyName are its last element and the alias of that, if any.
	Path, Name, LegacyName string
	// Type, Default and Description are the Markdown text of the reference.
	Type, Default, Description string
	// Choices lists the allowed values. It is empty if the declaration does not restrict them.
	Choices []string
	Form    strict.Form
	Display DisplayMode
	Preview PreviewCoverage
	// NodeSpecific is true for the keys that are node-specific.
	NodeSpecific bool
	ApplyTime    ApplyTime
	Secret       SecretForm
	PathUse      PathUse
	// Keys are the keys of a section, or of each entry of a list or map of sections.
	Keys []*Key

	constraints
	parent *Key
	field  reflect.StructField
	tags   []structTag
}

// DisplayMode says how much of a value a viewer may see.
type DisplayMode string

// The values of Display.
const (
	// DisplayPlain is only for values that cannot be a secret.
	DisplayPlain  DisplayMode = "shown"
	DisplayHidden DisplayMode = "hidden"
	// DisplayExpression hides the string literals that may be secrets. Result also shows those that form the result.
	DisplayExpression DisplayMode = "expression"
	DisplayResult     DisplayMode = "result"
	// DisplayURL hides the user, password and query. Host also hides the path, because it may grant access.
	DisplayURL  DisplayMode = "url"
	DisplayHost DisplayMode = "host"
	// DisplayCommand hides the arguments of a program.
	DisplayCommand DisplayMode = "program"
	// DisplaySection marks a key whose own keys decide.
	DisplaySection DisplayMode = "section"
)

// PreviewCoverage says how the impact preview treats a change to a key.
type PreviewCoverage string

// The values of Preview.
const (
	// Evaluated means that the replay shows the effect. The key needs an example in node/testdata/evaluated.txt.
	Evaluated PreviewCoverage = "evaluated"
	// Unevaluated, the default, means that the key may affect mail, so the preview lists it as not evaluated.
	Unevaluated PreviewCoverage = "unevaluated"
	// Irrelevant means that the key cannot change what happens to a message.
	Irrelevant PreviewCoverage = "irrelevant"
	// NotPushed is implied for node-specific keys, which a push leaves out.
	NotPushed PreviewCoverage = "local"
)

// ApplyTime says when a change to a key takes effect.
type ApplyTime string

// The values of ApplyTime.
const (
	AtRestart ApplyTime = ""
	AtReload  ApplyTime = "reload"
	// AtBootstrap is for keys that are read only at the first start.
	AtBootstrap ApplyTime = "bootstrap"
)

// SecretForm says in which form a value can contain a secret.
type SecretForm string

// The values of Secret.
const (
	// SecretPassword is a template that yields a password, and SecretHash an expression that yields a password hash.
	SecretPassword SecretForm = "password"
	SecretHash     SecretForm = "hash"
	// SecretInDSN and SecretInURL are for a connection string and a URL, which may contain credentials.
	SecretInDSN SecretForm = "dsn"
	SecretInURL SecretForm = "url"
	// SecretByName is for the entries of a map, which are secret if their name suggests it.
	SecretByName SecretForm = "named"
	// SecretWhole is a plain value that grants access by itself, such as the URL of a webhook.
	SecretWhole SecretForm = "whole"
)

// PathKind says what a path refers to.
type PathKind string

// The values of PathKind.
const (
	File      PathKind = "file"
	Directory PathKind = "directory"
	// Socket is a socket on which another program listens.
	Socket PathKind = "socket"
	// Program is the first item of a command. It is never relative.
	Program PathKind = "program"
	// Output is a file, directory or socket that the node creates.
	Output PathKind = "output"
)

// PathUse describes a key whose value is a path, or an expression that returns one. Kind is "" for other keys.
// If only some values are paths, the key's section has a method IsPath(key, value string) bool.
type PathUse struct {
	Kind PathKind
	// Secret marks content that must not be disclosed, and IsNodeIdentity the files that make up a node's identity.
	Secret, IsNodeIdentity bool
	// Table marks a text file with one entry per line, which is valid if it has no entries.
	Table bool
	// PerDomain allows ${domain} in the path.
	PerDomain bool
}

// Sibling returns the key with the given name in the same section, or nil.
func (k *Key) Sibling(name string) *Key {
	for _, other := range k.parent.Keys {
		if other.Name == name {
			return other
		}
	}
	return nil
}

// AllowsEmpty reports whether the empty string is a valid choice, with the same meaning as an absent key.
func (k *Key) AllowsEmpty() bool {
	return (k.tag("default") == "" || k.zeroIsUnset) && !k.required && k.field.Type.Kind() == reflect.String
}

// isGroup reports whether the key only groups other keys, and has no meaning of its own.
func (k *Key) isGroup() bool { return k.field.Type.Kind() == reflect.Struct && !isScalar(k.field.Type) }

// tag returns the value of one of the key's tags.
func (k *Key) tag(name string) string {
	for _, t := range k.tags {
		if t.name == name {
			return t.value
		}
	}
	return ""
}

// structTag is one name:"value" pair of a field's tag.
type structTag struct{ name, value string }

// readTags parses the field's tag in one pass, which is much faster than a StructTag.Lookup for each name. A
// variant for the key's top-level section comes first, so that it takes precedence.
func (k *Key) readTags() {
	top := k
	for top.parent.parent != nil {
		top = top.parent
	}
	k.tags = make([]structTag, 0, 6)
	for rest := string(k.field.Tag); rest != ""; {
		name, after, _ := strings.Cut(rest, `:"`)
		value, _, closed := strings.Cut(after, `"`)
		end := len(value) + 1
		if !closed || strings.Contains(value, `\`) {
			quoted, err := strconv.QuotedPrefix(`"` + after)
			if err != nil {
				k.panicInvalid("the tag is malformed")
			}
			value, _ = strconv.Unquote(quoted) // QuotedPrefix has validated it
			end = len(quoted) - 1
		}
		rest = strings.TrimLeft(after[end:], " ")
		if section, variant, ok := strings.Cut(name, "."); !ok {
			k.tags = append(k.tags, structTag{name, value})
		} else if section == top.Name {
			k.tags = slices.Insert(k.tags, 0, structTag{variant, value})
		}
	}
}
