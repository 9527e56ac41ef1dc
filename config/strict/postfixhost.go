package strict

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/lazyregexp"
)

// Postfix writes a next hop as [host]:port, which YAML reads as a list followed by a colon.

// bracketedHost matches an unquoted [host]:port.
var bracketedHost = lazyregexp.New(`(?:^|[\s,\[])(\[([\w.:-]+)\]:(\w+))`)

// explainBracketedHost returns the message and the hint for an unquoted [host]:port.
func explainBracketedHost(host, port string) (message, hint string) {
	written := "[" + host + "]:" + port
	if strings.Contains(host, ":") {
		return written + " must be quoted, because YAML reads the brackets as a list", `write "` + written + `"`
	}
	return written + " is Postfix's notation, whose brackets YAML reads as a list",
		"write " + host + ":" + port + ", as in hosts: [" + host + ":" + port + "]; MX records are looked up only for DOMAIN/mx"
}

// findBracketedHost detects an unquoted [host]:port.
func (s *syntaxDiagnoser) findBracketedHost(string) (SyntaxError, bool) {
	line := s.lines[s.errorLine]
	for _, m := range bracketedHost.FindAllStringSubmatchIndex(line, -1) {
		// Skip a match inside quotes or a comment. The submatches are the whole address, the host and the port.
		if before := line[:m[2]]; strings.Count(before, `"`)%2 == 0 && strings.Count(before, "'")%2 == 0 && !strings.Contains(before, "#") {
			message, hint := explainBracketedHost(line[m[4]:m[5]], line[m[6]:m[7]])
			return syntaxErrorAt(s.errorLine, m[2], message, hint)
		}
	}
	return SyntaxError{}, false
}

// isBracketedHost reports whether n results from [host]:port inside a list, where it is valid YAML: a mapping whose
// only key is a list.
func isBracketedHost(n *yaml.Node) bool {
	return n.Kind == yaml.MappingNode && len(n.Content) == 2 && n.Content[0].Kind == yaml.SequenceNode && len(n.Content[0].Content) == 1
}
