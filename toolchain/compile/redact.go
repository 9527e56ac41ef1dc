package compile

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/internal/lazyregexp"
)

// redactedText replaces a concealed value.
const redactedText = "(hidden)"

// keyTable is the schema of the configuration with its display modes.
type keyTable struct {
	*schema.Schema
	// modes maps key paths, without list markers, to display modes. Keys that only group others map to "".
	modes map[string]schema.DisplayMode
}

func newKeyTable() keyTable {
	keys := config.Schema()
	all := map[string]schema.DisplayMode{}
	for _, k := range keys.Keys() {
		key := strings.ReplaceAll(k.Path, "[]", "")
		all[key] = k.Display
		for i := range key {
			if _, known := all[key[:i]]; key[i] == '.' && !known {
				all[key[:i]] = ""
			}
		}
	}
	return keyTable{keys, all}
}

// Redact returns a configuration's text for viewers, without comments and with only the values that are known
// to be harmless.
func Redact(text []byte) ([]byte, error) {
	keys := newKeyTable()
	root, err := parseRoot(keys, text)
	if root == nil {
		return nil, err
	}
	redactNode(keys, root, "")
	return encodeRoot(root)
}

// parseRoot parses a configuration and restores the key names that the administrator wrote. It returns nil if
// the text has only comments.
func parseRoot(keys keyTable, text []byte) (*yaml.Node, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	if len(doc.Content) == 0 {
		return nil, nil
	}
	return keys.ToStandard(doc.Content[0], config.RenamedKeys(text)), nil
}

// encodeRoot reverses parseRoot.
func encodeRoot(root *yaml.Node) ([]byte, error) {
	if root == nil {
		return nil, nil
	}
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	err := errors.Join(e.Encode(root), e.Close())
	return out.Bytes(), err
}

// keyBelow returns the documented key for the entry name in the section at path.
func keyBelow(keys keyTable, path, name string) string {
	if path == "policy.connect" || path == "policy.content" { // all stages have the same rule keys
		path = "policy.rcpt"
	}
	child := strings.TrimPrefix(path+"."+keys.StandardName(path, name), ".")
	if _, known := keys.modes[child]; !known {
		return path + ".NAME"
	}
	return child
}

// redactNode hides potential secrets under n, whose key has the given path. It edits n in place, and removes all
// comments.
func redactNode(keys keyTable, n *yaml.Node, path string) {
	n.HeadComment = ""
	n.LineComment = ""
	n.FootComment = ""
	switch n.Kind {
	case yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			name := n.Content[i]
			name.HeadComment = ""
			name.LineComment = ""
			name.FootComment = ""
			child := keyBelow(keys, path, name.Value)
			if name.Value == "include" { // may name files in any list
				// Display the value like the path in the key "data".
				child = "data"
			}
			redactNode(keys, n.Content[i+1], child)
		}
	case yaml.SequenceNode:
		for i, x := range n.Content {
			if keys.modes[path] == schema.DisplayCommand && i > 0 && x.Kind == yaml.ScalarNode {
				setScalar(x, hideValue(x.Value))
				continue
			}
			redactNode(keys, x, path)
		}
	case yaml.ScalarNode:
		if n.Value != "" && n.Tag != "!!null" {
			setScalar(n, displayValue(keys.modes[path], path, n.Value))
		}
	}
}

// setScalar replaces the value of a YAML scalar with a plain string, if it differs.
func setScalar(n *yaml.Node, text string) {
	if text != n.Value {
		n.Value = text
		n.Tag = "!!str"
		n.Style = 0
	}
}

// operandPattern matches part of an expression that has no comparison, conditional or unclosed call.
const operandPattern = `([\w\s."+]|\([^()]*\))*`

var (
	// envVariable matches an environment variable reference with its optional default.
	envVariable = lazyregexp.New(`\$\{env\.([A-Za-z0-9_]+)(:-[^}]*)?\}`)
	// urlParts matches a URL and captures its scheme, credentials, host and port, path and remainder.
	urlParts = lazyregexp.New(`^([A-Za-z][A-Za-z0-9+.-]*://)([^/?#]*@)?([^/?#@]*)([^?#]*)(.*)$`)
	// stringLiteral matches a string in an expression.
	stringLiteral = lazyregexp.New(`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'`)
	// resultStart and resultEnd match the text around a literal in a result: the whole expression or a branch of a
	// conditional, which may be a concatenation or a list.
	resultStart = lazyregexp.New(`(^|[?:])\s*(\[(\s*""\s*,)*|` + operandPattern + `\+)?\s*$`)
	resultEnd   = lazyregexp.New(`^\s*((,\s*""\s*)*\]|\+` + operandPattern + `)?\s*($|:|\)\s*($|:))`)
	// plainWords matches words and paths, plainName an address or domain, plainReply an SMTP reply, and
	// plainNumber a number.
	plainWords  = lazyregexp.New(`^[\pL ./_@*:,;<>-]*$`)
	plainName   = lazyregexp.New(`^[a-z0-9._*@+-]+\.[a-z]{2,}\.?$`)
	plainReply  = lazyregexp.New(`^[245]\d\d `)
	plainNumber = lazyregexp.New(`^\d{1,5}[smhdwkKMG]?B?$`)
)

// displayValue returns value with the parts hidden that the display mode does not allow. Whatever it
// omits leaves a placeholder, so that RedactedLocations recognizes the result.
func displayValue(mode schema.DisplayMode, path, value string) string {
	if mode != schema.DisplayPlain && !isExpression(mode) && mode != schema.DisplayURL && mode != schema.DisplayHost && mode != schema.DisplayCommand {
		return hideValue(value)
	}
	value = hideDefaults(value)
	switch mode {
	case schema.DisplayExpression, schema.DisplayResult:
		value = redactLiterals(mode, path, value, func(_, _ string) string { return redactedText })
	case schema.DisplayURL, schema.DisplayHost:
		// The submatches are the scheme (1), credentials (2), host and port (3), path (4) and remainder (5).
		m := urlParts.FindStringSubmatch(value)
		switch {
		case m == nil && (mode == schema.DisplayHost || strings.ContainsAny(value, "@?")):
			return hideValue(value)
		case m == nil:
			return value
		case mode == schema.DisplayHost && strings.Trim(m[4], "/") != "":
			m[4] = "/" + redactedText
			m[5] = ""
		}
		if m[2] != "" {
			m[2] = redactedText + "@"
		}
		if m[5] != "" {
			m[5] = "?" + redactedText
		}
		value = strings.Join(m[1:], "")
	case schema.DisplayCommand:
		if program, _, hasArguments := strings.Cut(value, " "); hasArguments {
			value = program + " " + redactedText
		}
	}
	if config.HasPassword(value) {
		return redactedText
	}
	return value
}

// isExpression reports whether a display mode is for expressions.
func isExpression(mode schema.DisplayMode) bool {
	return mode == schema.DisplayExpression || mode == schema.DisplayResult
}

// redactLiterals replaces the content of each string literal in an expression that may be a secret with the
// result of replace, which receives the text before the literal and the literal's content. before is "" if the
// expression or its place names a secret.
func redactLiterals(mode schema.DisplayMode, place, expression string, replace func(before, content string) string) string {
	secret := config.NamesSecret(place) || config.NamesSecret(expression)
	var out strings.Builder
	copiedUpTo := 0
	for _, at := range stringLiteral.FindAllStringIndex(expression, -1) {
		before := expression[:at[0]]
		content := expression[at[0]+1 : at[1]-1]
		if secret {
			content = replace("", content)
		} else if !isHarmless(content) && !(mode == schema.DisplayResult && isResult(before, expression[at[1]:])) {
			content = replace(before, content)
		}
		out.WriteString(expression[copiedUpTo:at[0]+1] + content)
		copiedUpTo = at[1] - 1
	}
	return out.String() + expression[copiedUpTo:]
}

// isResult reports whether the literal between two parts of an expression goes into its result, as opposed to
// being compared or passed to a function.
func isResult(before, after string) bool {
	return resultStart.MatchString(stringLiteral.ReplaceAllString(before, `""`)) && resultEnd.MatchString(stringLiteral.ReplaceAllString(after, `""`))
}

// hideValue hides a potentially secret value, unless it consists only of environment variable references.
func hideValue(value string) string {
	if value == "" || envVariable.ReplaceAllString(value, "") != "" {
		return redactedText
	}
	return hideDefaults(value)
}

// hideDefaults hides the defaults in environment variable references.
func hideDefaults(value string) string {
	return envVariable.ReplaceAllStringFunc(value, func(text string) string {
		if name, _, has := strings.Cut(text, ":-"); has {
			return name + ":-" + redactedText + "}"
		}
		return text
	})
}

// isHarmless reports whether a string literal is clearly no secret: words, an address, a network, a reply or a
// number.
func isHarmless(text string) bool {
	_, prefixErr := netip.ParsePrefix(text)
	_, addrErr := netip.ParseAddr(text)
	return prefixErr == nil || addrErr == nil || plainWords.MatchString(text) ||
		plainName.MatchString(text) || plainReply.MatchString(text) || plainNumber.MatchString(text)
}
