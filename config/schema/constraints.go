package schema

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"quorumta/config/strict"
)

// constraints holds the parsed required, zero, min, above and max tags of a key.
type constraints struct {
	required, zeroIsUnset bool
	// A bound is nil if it is not declared. Durations are in nanoseconds, and sizes in bytes.
	minimum, exclusiveMinimum, maximum *float64
}

// Violation is a required key that is missing, or a value that is out of range.
type Violation struct {
	// Path locates the value, and Section the mapping that has or lacks its key.
	Path, Section string
	Message, Hint string
}

// Check returns the violations in config, which must have the type that s describes. The keys of an optional
// section are required only if the section is present.
func Check[T any](s *Schema, config *T) []Violation {
	return s.root.checkSections(reflect.ValueOf(config), "")
}

// checkSections checks the keys of x, which is a section or a list or map of sections.
func (k *Key) checkSections(x reflect.Value, path string) (all []Violation) {
	if len(k.Keys) == 0 {
		return nil
	}
	x = reflect.Indirect(x)
	switch x.Kind() {
	case reflect.Struct:
		for _, inner := range k.Keys {
			all = append(all, inner.checkValue(x.FieldByIndex(inner.field.Index), path)...)
		}
	case reflect.Slice:
		for i := range x.Len() {
			all = append(all, k.checkSections(x.Index(i), path+"["+strconv.Itoa(i)+"]")...)
		}
	case reflect.Map:
		for name, entry := range x.Seq2() {
			all = append(all, k.checkSections(entry, strict.JoinPath(path, name.String()))...)
		}
	}
	return all
}

// checkValue checks x, which is the value of k in the section at the given path.
func (k *Key) checkValue(x reflect.Value, section string) (all []Violation) {
	path := strict.JoinPath(section, k.Name)
	switch {
	case k.isMissing(x):
		all = append(all, Violation{path, section, k.missingMessage(), k.missingHint()})
	case !k.hasRange():
		return k.checkSections(x, path)
	case k.zeroIsUnset && x.IsZero():
		return nil
	case x.Kind() == reflect.Slice:
		for i := range x.Len() {
			if !k.inRange(toFloat(x.Index(i))) {
				all = append(all, k.rangeViolation(path+"["+strconv.Itoa(i)+"]", section))
			}
		}
	case !k.inRange(toFloat(x)):
		all = append(all, k.rangeViolation(path, section))
	}
	return all
}

// readConstraints reads the tags that restrict the key's value, and verifies that its default satisfies them.
func (k *Key) readConstraints() {
	k.required = k.enumTag("required", "true", "present") != ""
	k.zeroIsUnset = k.enumTag("zero", "unset") != ""
	k.minimum = k.readBound("min")
	k.exclusiveMinimum = k.readBound("above")
	k.maximum = k.readBound("max")
	text := k.tag("default")
	if k.required && (text != "" || k.tag("unset") != "") {
		k.panicInvalid("a required key cannot have a default or unset tag")
	}
	if text != "" && len(k.checkValue(strict.TagValue(text, k.field.Type), "")) > 0 {
		k.panicInvalid("the default is out of range")
	}
	if text != "" && k.field.Type.Kind() == reflect.String && len(k.Choices) > 0 && !slices.Contains(k.Choices, text) {
		k.panicInvalid("the default is not one of the choices")
	}
}

// readBound returns the number, duration or size in a tag, or nil if the tag is absent. It panics for other types.
func (k *Key) readBound(tag string) *float64 {
	if k.tag(tag) == "" {
		return nil
	}
	bound := strict.TagValue(k.tag(tag), elementType(k.field.Type))
	if !bound.CanInt() && !bound.CanFloat() {
		k.panicInvalid("the " + tag + " tag needs a number, duration or size")
	}
	return new(toFloat(bound))
}

func toFloat(x reflect.Value) float64 {
	if x.CanInt() {
		return float64(x.Int())
	}
	return x.Float()
}

// isMissing reports whether the key is required and its value x is unset. An empty list or map counts as unset, unless
// the required tag is "present".
func (k *Key) isMissing(x reflect.Value) bool {
	if !k.required {
		return false
	}
	if (x.Kind() == reflect.Slice || x.Kind() == reflect.Map) && k.tag("required") != "present" {
		return x.Len() == 0
	}
	return x.IsZero()
}

// isInEntry reports whether the key is below an entry of a list or map, so that its path has a placeholder.
func (k *Key) isInEntry() bool {
	return strings.Contains(k.parent.Path, "[]") || strings.Contains(k.parent.Path, ".NAME")
}

func (k *Key) missingMessage() string {
	name := k.FullName()
	if k.isInEntry() || name == k.Name {
		name = "the key " + strconv.Quote(k.Name)
	}
	return cmp.Or(k.tag("missing"), name+" is missing")
}

func (k *Key) missingHint() string {
	switch {
	case k.tag("hint") != "":
		return k.tag("hint")
	case k.Name == "name":
		return "give each entry in this list a unique name"
	case k.Form == strict.Expression:
		return `set it to an expression; a fixed string needs two pairs of quotes, as in '"text"'`
	}
	return ""
}

func (c constraints) hasRange() bool {
	return c.minimum != nil || c.exclusiveMinimum != nil || c.maximum != nil
}

func (c constraints) inRange(n float64) bool {
	return (c.minimum == nil || n >= *c.minimum) && (c.exclusiveMinimum == nil || n > *c.exclusiveMinimum) && (c.maximum == nil || n <= *c.maximum)
}

// rangeViolation returns the violation for a value at path that is outside the key's range.
func (k *Key) rangeViolation(path, section string) Violation {
	name := k.FullName()
	if k.isInEntry() {
		name = strconv.Quote(k.Name)
	}
	hint := k.tag("hint")
	if hint == "" && k.tag("default") != "" {
		hint = "the default is " + k.tag("default")
	} else if hint == "" && k.tag("unset") == "unlimited" {
		hint = "remove the key if you want no limit"
	}
	return Violation{path, section, cmp.Or(k.tag("subject"), name) + " " + k.describeRange(""), hint}
}

// describeRange returns a phrase such as "must be at least 1m", with quote around each bound, or "" if the key
// has no range.
func (k *Key) describeRange(quote string) string {
	bound := func(tag string) string { return quote + k.tag(tag) + quote }
	hasBothBounds := k.minimum != nil && k.maximum != nil
	switch {
	case hasBothBounds && k.field.Type.Kind() == reflect.Int && *k.maximum == *k.minimum+1:
		return "must be " + bound("min") + " or " + bound("max")
	case hasBothBounds:
		return "must be between " + bound("min") + " and " + bound("max")
	case k.exclusiveMinimum != nil && k.maximum != nil:
		return "must be greater than " + bound("above") + " and at most " + bound("max")
	case k.exclusiveMinimum != nil:
		return "must be greater than " + bound("above")
	case k.maximum != nil:
		return "must be at most " + bound("max")
	case k.minimum == nil:
		return ""
	case *k.minimum == 0:
		return "cannot be negative"
	}
	return "must be at least " + bound("min")
}
