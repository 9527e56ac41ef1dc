package rules

import (
	"bytes"
	_ "embed" // for the table
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/config/alias"
	"quorumta/internal/config/scope"
)

// hidden replaces a concealed value.
const hidden = "(hidden)"

// shownText lists the display mode of each configuration key.
//
//go:embed shown.txt
var shownText string

// shownKeys parses shownText into a map from key paths, without list markers, to display modes. Parent keys
// map to "".
func shownKeys() map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(shownText) {
		how, key, ok := strings.Cut(strings.TrimSpace(line), " ")
		if !ok || how == "#" {
			continue
		}
		key = strings.ReplaceAll(strings.TrimSpace(key), "[]", "")
		all[key] = how
		for i := range key {
			if _, known := all[key[:i]]; key[i] == '.' && !known {
				all[key[:i]] = ""
			}
		}
	}
	return all
}

// Conceal returns a configuration's text for viewers, without comments and with only the values that are known
// to be harmless.
func Conceal(text []byte) ([]byte, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	if len(doc.Content) == 0 {
		return nil, nil // only comments
	}
	root := alias.ToStandard(doc.Content[0], scope.RenamedKeys(text))
	concealNode(shownKeys(), root, "")
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	err := errors.Join(e.Encode(root), e.Close())
	return out.Bytes(), err
}

// concealNode hides potential secrets under n, whose key has the given path.
func concealNode(keys map[string]string, n *yaml.Node, path string) {
	n.HeadComment, n.LineComment, n.FootComment = "", "", ""
	if path == "policy.connect" || path == "policy.content" { // all stages have the same rule keys
		path = "policy.rcpt"
	}
	switch n.Kind {
	case yaml.MappingNode:
		for i := 0; i+1 < len(n.Content); i += 2 {
			name := n.Content[i]
			name.HeadComment, name.LineComment, name.FootComment = "", "", ""
			below := strings.TrimPrefix(path+"."+alias.Standard(path, name.Value), ".")
			if _, known := keys[below]; !known {
				below = path + ".NAME"
			}
			if name.Value == "include" { // may name files in any list
				below = "data"
			}
			concealNode(keys, n.Content[i+1], below)
		}
	case yaml.SequenceNode:
		for i, x := range n.Content {
			if keys[path] == "program" && i > 0 && x.Kind == yaml.ScalarNode {
				setScalar(x, hideValue(x.Value))
				continue
			}
			concealNode(keys, x, path)
		}
	case yaml.ScalarNode:
		if n.Value != "" && n.Tag != "!!null" {
			setScalar(n, displayValue(keys[path], path, n.Value))
		}
	}
}

// setScalar replaces the value of a YAML scalar with a plain string, if it differs.
func setScalar(n *yaml.Node, text string) {
	if text != n.Value {
		n.Value, n.Tag, n.Style = text, "!!str", 0
	}
}

var (
	// envVariable matches an environment variable reference with its optional default.
	envVariable = regexp.MustCompile(`\$\{env\.([A-Za-z0-9_]+)(:-[^}]*)?\}`)
	// urlParts matches a URL and captures its scheme, host and port, path and remainder, but not its
	// credentials.
	urlParts = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9+.-]*://)(?:[^/?#]*@)?([^/?#@]*)([^?#]*)(.*)$`)
	// stringLiteral matches a string in an expression.
	stringLiteral = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'`)
	// plainWords matches words and paths, plainName an address or domain, plainReply an SMTP reply, and
	// plainNumber a number.
	plainWords  = regexp.MustCompile(`^[\pL ./_@*:,;<>-]*$`)
	plainName   = regexp.MustCompile(`^[a-z0-9._*@+-]+\.[a-z]{2,}\.?$`)
	plainReply  = regexp.MustCompile(`^[245]\d\d `)
	plainNumber = regexp.MustCompile(`^\d{1,5}[smhdwkKMG]?B?$`)
)

// displayValue returns value with the parts hidden that the display mode how does not allow.
func displayValue(how, path, value string) string {
	if how != "shown" && how != "expression" && how != "url" && how != "host" && how != "program" {
		return hideValue(value)
	}
	value = hideDefaults(value)
	switch how {
	case "expression":
		all := secretName.MatchString(path) || secretName.MatchString(value)
		value = stringLiteral.ReplaceAllStringFunc(value, func(text string) string {
			if inside := text[1 : len(text)-1]; !all && isHarmless(inside) {
				return text
			}
			return text[:1] + hidden + text[:1]
		})
	case "url", "host":
		m := urlParts.FindStringSubmatch(value)
		switch {
		case m == nil && (how == "host" || strings.ContainsAny(value, "@?")):
			return hideValue(value)
		case m == nil:
			return value
		case how == "host" && strings.Trim(m[3], "/") != "":
			m[3] = "/" + hidden
		}
		value = m[1] + m[2] + m[3]
	case "program":
		value, _, _ = strings.Cut(value, " ")
	}
	if hasPassword(value) {
		return hidden
	}
	return value
}

// hideValue hides a potentially secret value, unless it consists only of environment variable references.
func hideValue(value string) string {
	if value == "" || envVariable.ReplaceAllString(value, "") != "" {
		return hidden
	}
	return hideDefaults(value)
}

// hideDefaults hides the defaults in environment variable references.
func hideDefaults(value string) string {
	return envVariable.ReplaceAllStringFunc(value, func(text string) string {
		if name, _, has := strings.Cut(text, ":-"); has {
			return name + ":-" + hidden + "}"
		}
		return text
	})
}

// isHarmless reports whether a string literal is clearly no secret: words, an address, a network, a reply or a
// number.
func isHarmless(text string) bool {
	_, notNet := netip.ParsePrefix(text)
	_, notIP := netip.ParseAddr(text)
	return notNet == nil || notIP == nil || plainWords.MatchString(text) || plainName.MatchString(text) || plainReply.MatchString(text) || plainNumber.MatchString(text)
}
