package webui

import (
	"html"
	"html/template"
	"regexp"
	"strings"

	"quorumta/admin/webui/presenter"
)

// Advice comes from nodes of any version as plain text, so commands are recognized by their form.
const (
	commandNamePattern = `(?:cluster (?:config|certificate|upgrade|access)|app credential` +
		`|cluster|queue|site|test|rate|dkim|user|api|suppression|encryption) [a-z-]+` +
		`|(?:apply|audit|check|clients|events|init|recover|reload|report|search|serve|transcript|web)\b`
	// A value is quoted, or ends before the punctuation of its sentence.
	flagValuePattern = `(?:'[^']*'|"[^"]*"|[^\s“”()]*[\pL\d])`
	flagPattern      = `--(?:app|application|class|client|domain|login|sender|state|search) ` + flagValuePattern + `|--[a-z-]+`
	// An argument differs from the next word of the sentence by its digits, capitals or punctuation.
	argumentPattern = `'[^']*'|"[^"]*"|[a-z-]*(?:[A-Z\d]|[.:@/]\w)(?:[\w.:@/-]*\w)?`
)

var commandPattern = regexp.MustCompile(`“?\b(quorumta (?:` + commandNamePattern + `)(?: (?:` + flagPattern + `|` + argumentPattern + `))*)”?`)

// markCommands escapes text as HTML, and sets the commands in it as code. They take the focus, because a long
// one scrolls on a phone.
func markCommands(text string) template.HTML { return markCommandsWith(text, html.EscapeString) }

// markDiagnostic is like markCommands, but lets long names break.
func markDiagnostic(text string) template.HTML {
	return markCommandsWith(text, func(part string) string { return string(withBreakOpportunities(part)) })
}

// markCommandsWith sets the commands in text as code, and converts the rest to HTML with escape.
func markCommandsWith(text string, escape func(string) string) template.HTML {
	text = presenter.RevealHidden(text)
	var b strings.Builder
	end := 0
	for _, m := range commandPattern.FindAllStringSubmatchIndex(text, -1) {
		b.WriteString(escape(text[end:m[0]]))
		b.WriteString(`<code class="command" tabindex="0">` + html.EscapeString(text[m[2]:m[3]]) + `</code>`)
		end = m[1]
	}
	b.WriteString(escape(text[end:]))
	return template.HTML(b.String()) //nolint:gosec // escaped above
}
