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

// hidden stands for what is not shown.
const hidden = "(hidden)"

// shownText says of each key how its values are shown.
//
//go:embed shown.txt
var shownText string

// shownKeys are the keys of shownText, without the marks of lists, and how each is shown. Those
// that only lead to others are there with "".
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

// Conceal is a configuration's text for those who may only look: with the values that are known to
// be harmless, and no comments.
func Conceal(text []byte) ([]byte, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}
	if len(doc.Content) == 0 {
		return nil, nil // there are comments alone
	}
	root := alias.ToStandard(doc.Content[0], scope.RenamedKeys(text))
	conceal(shownKeys(), root, "")
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	err := errors.Join(e.Encode(root), e.Close())
	return out.Bytes(), err
}

// conceal hides what may be secret below a node, whose key has this path.
func conceal(keys map[string]string, n *yaml.Node, path string) {
	n.HeadComment, n.LineComment, n.FootComment = "", "", ""
	if path == "policy.connect" || path == "policy.content" { // their rows are alike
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
			if name.Value == "include" { // names files, in any list
				below = "data"
			}
			conceal(keys, n.Content[i+1], below)
		}
	case yaml.SequenceNode:
		for i, x := range n.Content {
			if keys[path] == "program" && i > 0 && x.Kind == yaml.ScalarNode {
				set(x, withheld(x.Value))
				continue
			}
			conceal(keys, x, path)
		}
	case yaml.ScalarNode:
		if n.Value != "" && n.Tag != "!!null" {
			set(n, shownAs(keys[path], path, n.Value))
		}
	}
}

func set(n *yaml.Node, text string) {
	if text != n.Value {
		n.Value, n.Tag, n.Style = text, "!!str", 0
	}
}

var (
	// variable is one of the environment in a text, with what stands for it where it is not set.
	variable = regexp.MustCompile(`\$\{env\.([A-Za-z0-9_]+)(:-[^}]*)?\}`)
	// located is a URL: its scheme, who asks, host and port, path, and the rest.
	located = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9+.-]*://)(?:[^/?#]*@)?([^/?#@]*)([^?#]*)(.*)$`)
	// literal is a text in an expression.
	literal = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'`)
	// plainWords are words and paths, plainName an address or a domain, plainReply what a client is
	// told, and plainNumber a number.
	plainWords  = regexp.MustCompile(`^[\pL ./_@*:,;<>-]*$`)
	plainName   = regexp.MustCompile(`^[a-z0-9._*@+-]+\.[a-z]{2,}\.?$`)
	plainReply  = regexp.MustCompile(`^[245]\d\d `)
	plainNumber = regexp.MustCompile(`^\d{1,5}[smhdwkKMG]?B?$`)
)

// shownAs is a value as it is shown.
func shownAs(how, path, value string) string {
	if how != "shown" && how != "expression" && how != "url" && how != "host" && how != "program" {
		return withheld(value)
	}
	value = withoutDefaults(value)
	switch how {
	case "expression":
		all := secretName.MatchString(path) || secretName.MatchString(value)
		value = literal.ReplaceAllStringFunc(value, func(text string) string {
			if inside := text[1 : len(text)-1]; !all && harmless(inside) {
				return text
			}
			return text[:1] + hidden + text[:1]
		})
	case "url", "host":
		m := located.FindStringSubmatch(value)
		switch {
		case m == nil && (how == "host" || strings.ContainsAny(value, "@?")):
			return withheld(value)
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

// withheld is what is shown of a value that may be secret: the names of variables, if it has nothing
// else.
func withheld(value string) string {
	if value == "" || variable.ReplaceAllString(value, "") != "" {
		return hidden
	}
	return withoutDefaults(value)
}

// withoutDefaults hides what stands for variables that are not set.
func withoutDefaults(value string) string {
	return variable.ReplaceAllStringFunc(value, func(text string) string {
		if name, _, has := strings.Cut(text, ":-"); has {
			return name + ":-" + hidden + "}"
		}
		return text
	})
}

// harmless reports whether a text in an expression is no secret: words, an address, a network, a reply
// or a number.
func harmless(text string) bool {
	_, notNet := netip.ParsePrefix(text)
	_, notIP := netip.ParseAddr(text)
	return notNet == nil || notIP == nil || plainWords.MatchString(text) || plainName.MatchString(text) || plainReply.MatchString(text) || plainNumber.MatchString(text)
}
