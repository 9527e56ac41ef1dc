package exim

import (
	"errors"
	"os"
	"strings"

	"quorumta/migrate"
)

// compileEnvironment converts ${env{name}{set}{unset}}. An expression cannot test whether a variable is set, so
// the importer's own environment selects the branch, unless an unset variable is equivalent to an empty one.
func (s scope) compileEnvironment(n expansionNode) (migrate.Expression, error) {
	name, ok := constantText(n.Arguments[0])
	if !ok {
		return migrate.Expression{}, errors.New("${env…} cannot be converted because its variable name is not constant")
	}
	successScope := s
	successScope.value = migrate.Member("env." + name)
	then, otherwise, err := s.compileBranches(n, 1, successScope)
	if text, isConstant := otherwise.Constant(); err != nil || (isConstant && text == "" && then.Text == successScope.value.Text) {
		return then, err
	}
	if _, set := os.LookupEnv(name); set {
		s.addCaveat(migrate.Partial, "the environment variable "+name+" is set at import time, so its default is not converted; set it on every node")
		return then, nil
	}
	s.addCaveat(migrate.Partial,
		"the environment variable "+name+" is not set at import time, so its default is always used; to use the variable, set it and import again")
	return otherwise, nil
}

// inlineEnvironment replaces the environment variables in a list with their text if that has Exim's list syntax,
// which is not interpreted at run time. It does the same for the defaults of unset variables.
func (s scope) inlineEnvironment(t expansionText) (list expansionText) {
	separator, _ := cutSeparator(t)
	for _, n := range t {
		if n.Kind > nodeOperator && n.Name == "env" {
			n = s.inlineVariable(n, separator)
		}
		// Merge adjacent literals.
		if last := len(list) - 1; last >= 0 && n.Kind == nodeLiteral && list[last].Kind == nodeLiteral {
			list[last].Text += n.Text
		} else {
			list = append(list, n)
		}
	}
	return list
}

// inlineVariable returns the literal that replaces the ${env…} item n in a list, or else n. Unless the item is
// constant or invalid, it adds a caveat that says whether the variable's current value was copied.
func (s scope) inlineVariable(n expansionNode, separator byte) expansionNode {
	e, err := s.compileNode(n)
	if text, isConstant := e.Constant(); err == nil && isConstant {
		return literalText(text)[0]
	}
	if err != nil || !envVariable.MatchString(e.Text) {
		return n // the caller reports the error
	}
	name := strings.TrimPrefix(e.Text, "env.")
	if text := os.Getenv(name); strings.ContainsAny(text, string(separator)+"<!+*^;") || strings.HasPrefix(text, "/") || strings.HasPrefix(text, "@") {
		s.addCaveat(migrate.Partial,
			"the environment variable "+name+" has several items or a pattern, so its value at import time is copied; later changes to it have no effect")
		return literalText(text)[0]
	}
	s.addCaveat(migrate.Partial, "the environment variable "+name+" is read as a single item; if it can hold a list or a pattern, set it and import again")
	return n
}
