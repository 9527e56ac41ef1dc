package policy

import (
	"strings"

	"quorumta/internal/textutil"
)

// templateSegment is a part of a template: literal text or an expression.
type templateSegment struct {
	Text         string
	IsExpression bool
	// Offset is the byte offset of Text in the template.
	Offset int
}

// splitTemplate splits a template into segments. unclosedOffset is the offset of an unclosed ${, or -1.
func splitTemplate(text string) (parts []templateSegment, unclosedOffset int) {
	for at := 0; at < len(text); {
		before, after, found := strings.Cut(text[at:], "${")
		if before != "" {
			parts = append(parts, templateSegment{Text: before, Offset: at})
		}
		if !found {
			break
		}
		at = len(text) - len(after)
		end := closingBrace(after)
		if end < 0 {
			return parts, at - len("${")
		}
		parts = append(parts, templateSegment{after[:end], true, at})
		at += end + 1
	}
	return parts, -1
}

// TemplateExpressions returns the source of each ${expression} in a template.
func TemplateExpressions(text string) (sources []string) {
	segments, _ := splitTemplate(text)
	for _, s := range segments {
		if s.IsExpression {
			sources = append(sources, s.Text)
		}
	}
	return sources
}

// closingBrace returns the index of the brace that ends an expression, skipping strings and map literals, or
// -1.
func closingBrace(s string) int {
	var quote byte
	depth := 0
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case quote != 0 && c == '\\':
			i++
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '"' || c == '\'':
			quote = c
		case c == '{':
			depth++
		case c == '}' && depth > 0:
			depth--
		case c == '}':
			return i
		}
	}
	return -1
}

// truncateLines shortens each line of text to at most limit bytes, at a character boundary.
func truncateLines(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		lines[i] = textutil.Truncate(line, limit)
	}
	return strings.Join(lines, "\n")
}
