// Package schema describes the configuration keys. A key is declared once, as a struct field with tags:
//
//	Wait Duration `yaml:"wait" default:"30s" apply:"reload" doc:"How long a node waits before it uses ~other.key~"`
//
// Decoding, validation, path resolution, redaction, the reload, the impact preview, the reference and the JSON
// Schema all follow from the tags. Only yaml and doc are required. In type, unset and doc, ~x~ stands for `x`.
//
//	yaml         the name of the key
//	legacy       a second name, which is the only one that older versions accept
//	doc          the description, with links written as in the manual; a condition must list its variables
//	type         the type in the reference, if the Go type does not imply it. Environment variables are never
//	             substituted into a condition, an expression or a template, or a list of them
//	choices      the allowed values, separated by spaces; the loader rejects all others
//	default      the constant value, in YAML, of an absent key. The loader sets it, unless there is a zero tag
//	zero         unset, if the field's zero value (0, "" or nil) stands for an absent key. That value is exempt
//	             from the range, and the loader keeps it, so that code can tell whether the key was set.
//	             strict.WithDefaults replaces it with the default
//	unset        what an absent key means if that is not a constant, for the reference: "system CAs",
//	             "required with ~user~" or the name of another key; by default "none"
//	required     true if the key must have a non-empty value, or present if an empty list is enough
//	min, max     the inclusive range of a number, duration or size, or of each entry of a list of them
//	above        like min, but exclusive
//	subject      what a range error calls the key, instead of its name
//	missing      the error for an absent required key, instead of the standard one
//	hint         the advice that follows either error
//	show         a Display. Numbers, booleans, choices and paths are shown, expressions are shown without
//	             their literals, and all other strings are hidden unless this tag says otherwise
//	preview      evaluated or irrelevant; see Preview
//	scope        node, on a top-level key whose value differs between nodes
//	apply        reload or bootstrap; see ApplyTime. It is allowed on the first two levels, and is inherited
//	secret       a Secret, if the value can contain one
//	path         a PathKind, followed by any of the words secret, own, table and per_domain; see PathUse
//	optional_if  the boolean key in the same section that allows the file to be missing
//	like         the key in the same section under which the keys of this one are documented
//
// If two top-level sections share a struct, a tag such as api.doc replaces doc within the section api.
//
// A Schema is immutable and safe for concurrent use.
package schema
