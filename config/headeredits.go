package config

import (
	"strconv"
	"strings"

	"quorumta/mail/header"
	"quorumta/policy/rewrite"
)

// checkHeaderEdits validates header_edits.
func (c *checker) checkHeaderEdits() {
	names := map[string]bool{}
	for i := range c.file.HeaderEdits {
		e := &c.file.HeaderEdits[i]
		path := "header_edits[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, e.Name, names)
		c.checkCondition(path+".if", e.If, e.VariableGroups()...)
		c.checkTransportNames(path, e.Transports)
		for j, text := range e.Match {
			p, err := rewrite.ParsePattern(text)
			if err != nil {
				c.errorAt(path+".match["+strconv.Itoa(j)+"]", err.Error(), "")
			} else if highestGroup := rewrite.HighestGroup(e.Text); j == 0 && highestGroup > p.Groups() {
				c.errorAt(path+".text", "the first pattern has no group "+strconv.Itoa(highestGroup), "add the group, or write $$ for a dollar sign")
			}
		}
		name, _, hasColon := strings.Cut(e.Text, ":")
		switch action := rewrite.Action(e.Action); {
		case action != rewrite.Replace && action != rewrite.Prepend:
			if e.Text != "" {
				c.errorAt(path+".text", `"text" has no effect unless "do" is replace or prepend`, "")
			}
		case rewrite.HighestGroup(name) == 0 && (!hasColon || !header.IsName(strings.TrimRight(name, " \t"))):
			// A header name that refers to a capture group cannot be checked here.
			c.errorAt(path, `"text" must be a header`, `set it to a name and a value, such as "X-Team: billing"`)
		}
	}
}
