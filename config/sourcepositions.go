package config

import (
	"fmt"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
)

// pastedName is the file name under which SourcePositionMapper parses a text.
const pastedName = "the shared configuration"

// pastedPosition matches a position in such a text.
var pastedPosition = lazyregexp.New(pastedName + `:(\d+)(?::(\d+))?`)

// SourcePositionMapper returns a function that rewrites the positions in the messages about a push of text to lines of that
// text, and quotes the first such line in each message.
func SourcePositionMapper(text string) func(message string) string {
	_, shared, _ := SplitFile(nil, pastedName, []byte(text)) // the position of this error already refers to the text
	source := strings.Split(text, "\n")
	return func(message string) string {
		lines := strings.Split(shared.MapPositions(message), "\n")
		for i, line := range lines {
			quote := ""
			lines[i] = pastedPosition.ReplaceAllStringFunc(line, func(found string) string {
				m := pastedPosition.FindStringSubmatch(found)
				if number, _ := strconv.Atoi(m[1]); quote == "" && number >= 1 && number <= len(source) {
					quote = fmt.Sprintf(" (%.100s)", strings.TrimSpace(source[number-1]))
					return "line " + strings.TrimSuffix(m[1]+":"+m[2], ":") + quote
				}
				return "line " + m[1]
			})
		}
		return strings.Join(lines, "\n")
	}
}
