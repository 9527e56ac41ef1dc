package config

import (
	"strconv"

	"quorumta/internal/lazyregexp"
)

// pushedPosition matches a line and column in a pushed part, as nodes report them in errors.
var pushedPosition = lazyregexp.New(`\bpushed:(\d+):(\d+)`)

// MapPositions replaces each "pushed:LINE:COLUMN" in a message with the corresponding position in the source files of p.
func (p Part) MapPositions(message string) string {
	return pushedPosition.ReplaceAllStringFunc(message, func(found string) string {
		m := pushedPosition.FindStringSubmatch(found)
		line, _ := strconv.Atoi(m[1])
		column, _ := strconv.Atoi(m[2])
		if location, ok := p.Origin(line, column); ok {
			return location
		}
		return found
	})
}
