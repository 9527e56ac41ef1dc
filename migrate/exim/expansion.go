package exim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/textutil"
)

// nodeKind is the type of an expansionNode.
type nodeKind int

// The kinds of nodes.
const (
	nodeLiteral nodeKind = iota
	nodeVariable
	nodeOperator // ${name:text}
	nodeItem     // ${name{…}{…}}
	nodeIf       // ${if condition {…}{…}}
)

// expansionNode is one element of an expansion.
type expansionNode struct {
	Kind nodeKind
	// Text is the value of a literal. Name is the name of a variable, operator or item.
	Text, Name string
	Arguments  []expansionText
	// LookupType is the lookup type, such as lsearch.
	LookupType string
	// Condition is the condition of a nodeIf node.
	Condition *ifCondition
	// fails is set if the keyword "fail" replaces the last argument.
	fails bool
}

// expansionText is a sequence of nodes.
type expansionText []expansionNode

// CanFail reports whether t contains a forced failure.
func (t expansionText) CanFail() bool {
	return slices.ContainsFunc(t, func(n expansionNode) bool { return n.fails || slices.ContainsFunc(n.Arguments, expansionText.CanFail) })
}

// ifCondition is the condition of ${if …}. Inner holds the operands of "and" and "or".
type ifCondition struct {
	Name      string
	Negated   bool
	Arguments []expansionText
	Operands  []*ifCondition
}

// expansionParser holds the input and the current offset.
type expansionParser struct {
	input  string
	offset int
}

// parseExpansion parses an Exim expansion string.
func parseExpansion(s string) (expansionText, error) {
	p := &expansionParser{input: s}
	t, err := p.parseText(false)
	if err == nil && p.offset < len(p.input) {
		err = fmt.Errorf("unmatched closing brace")
	}
	return t, err
}

// parseText parses up to the end of the input or, if inBraces is set, up to the closing brace.
func (p *expansionParser) parseText(inBraces bool) (expansionText, error) {
	var t expansionText
	var b strings.Builder
	flush := func() {
		if b.Len() > 0 {
			t = append(t, expansionNode{Kind: nodeLiteral, Text: b.String()})
			b.Reset()
		}
	}
	for p.offset < len(p.input) {
		c := p.input[p.offset]
		switch {
		case c == '}' && inBraces:
			flush()
			return t, nil
		case c == '\\':
			p.parseEscape(&b)
		case c == '$':
			flush()
			n, err := p.parseDollar()
			if err != nil {
				return nil, err
			}
			t = append(t, n)
		default:
			b.WriteByte(c)
			p.offset++
		}
	}
	flush()
	if inBraces {
		return nil, fmt.Errorf("missing closing brace")
	}
	return t, nil
}

// parseEscape parses a backslash escape and writes its value to b. Text between \N and \N is copied verbatim.
func (p *expansionParser) parseEscape(b *strings.Builder) {
	p.offset++
	if p.offset == len(p.input) {
		b.WriteByte('\\')
		return
	}
	switch c := p.input[p.offset]; c {
	case 'N':
		p.offset++
		raw, _, found := strings.Cut(p.input[p.offset:], `\N`)
		b.WriteString(raw)
		p.offset += len(raw)
		if found {
			p.offset += 2
		}
		return
	case 'n':
		b.WriteByte('\n')
	case 'r':
		b.WriteByte('\r')
	case 't':
		b.WriteByte('\t')
	default:
		if value, _, tail, err := strconv.UnquoteChar(p.input[p.offset-1:], 0); err == nil && (c == 'x' || (c >= '0' && c <= '3')) {
			b.WriteByte(byte(value))
			p.offset = len(p.input) - len(tail)
			return
		}
		b.WriteByte(c)
	}
	p.offset++
}

// scanWord consumes and returns a name.
func (p *expansionParser) scanWord() string {
	from := p.offset
	for p.offset < len(p.input) && textutil.IsWordByte(p.input[p.offset]) {
		p.offset++
	}
	return p.input[from:p.offset]
}

// skipSpace advances past white space.
func (p *expansionParser) skipSpace() {
	for p.offset < len(p.input) && strings.IndexByte(" \t\n", p.input[p.offset]) >= 0 {
		p.offset++
	}
}

// consume advances past c if it is the next character, and reports whether it was.
func (p *expansionParser) consume(c byte) bool {
	if p.offset < len(p.input) && p.input[p.offset] == c {
		p.offset++
		return true
	}
	return false
}

// scanHeaderName consumes the rest of $h_name: or $header_name:, which may contain hyphens, and returns it
// appended to name.
func (p *expansionParser) scanHeaderName(name string) string {
	for p.offset < len(p.input) && strings.IndexByte(": \t\n}", p.input[p.offset]) < 0 {
		name += string(p.input[p.offset])
		p.offset++
	}
	p.consume(':')
	return name
}

// isHeaderVariable reports whether a variable name refers to a header field, as h_subject does.
func isHeaderVariable(name string) bool {
	prefix, _, found := strings.Cut(name, "_")
	return found && (prefix == "h" || prefix == "header" || prefix == "rh" || prefix == "bh" || prefix == "rheader" || prefix == "bheader")
}

// parseDollar parses $name, ${name}, ${operator:text} or ${item…}.
func (p *expansionParser) parseDollar() (expansionNode, error) {
	p.offset++
	if !p.consume('{') {
		name := p.scanWord()
		// A numeric variable has one digit, so give back the rest of the word.
		if name != "" && name[0] >= '0' && name[0] <= '9' {
			p.offset -= len(name) - 1
			name = name[:1]
		}
		if isHeaderVariable(name) {
			name = p.scanHeaderName(name)
		}
		if name == "" {
			return expansionNode{}, fmt.Errorf("$ is not followed by a variable name")
		}
		return expansionNode{Kind: nodeVariable, Name: name}, nil
	}
	p.skipSpace()
	name := p.scanWord()
	if isHeaderVariable(name) {
		name = p.scanHeaderName(name)
	}
	switch {
	case p.consume('}'):
		return expansionNode{Kind: nodeVariable, Name: name}, nil
	case name == "if":
		return p.parseIf()
	case p.consume(':'):
		t, err := p.parseText(true)
		p.consume('}')
		return expansionNode{Kind: nodeOperator, Name: name, Arguments: []expansionText{t}}, err
	}
	return p.parseItem(name)
}

// parseItem parses the arguments of ${name{…}{…}}, including the lookup type between them.
func (p *expansionParser) parseItem(name string) (expansionNode, error) {
	n := expansionNode{Kind: nodeItem, Name: name}
	for {
		p.skipSpace()
		switch {
		case p.consume('}'):
			return n, nil
		case p.consume('{'):
			t, err := p.parseText(true)
			if err != nil {
				return n, err
			}
			p.consume('}')
			n.Arguments = append(n.Arguments, t)
		default:
			from := p.offset
			for p.offset < len(p.input) && strings.IndexByte("{} \t\n", p.input[p.offset]) < 0 {
				p.offset++
			}
			switch word := p.input[from:p.offset]; {
			case p.offset == from:
				return n, fmt.Errorf("${%s is missing its closing brace", name)
			case word == "fail":
				n.fails = true
			default:
				n.LookupType += word
			}
		}
	}
}

// parseIf parses the text that follows "${if".
func (p *expansionParser) parseIf() (expansionNode, error) {
	n := expansionNode{Kind: nodeIf, Name: "if"}
	var err error
	n.Condition, err = p.parseCondition()
	if err != nil {
		return n, err
	}
	rest, err := p.parseItem("if")
	n.Arguments = rest.Arguments
	n.fails = rest.fails
	return n, err
}

// parseCondition parses one condition and its arguments.
func (p *expansionParser) parseCondition() (*ifCondition, error) {
	p.skipSpace()
	c := &ifCondition{}
	for p.consume('!') {
		c.Negated = !c.Negated
		p.skipSpace()
	}
	from := p.offset
	for p.offset < len(p.input) && strings.IndexByte("{}: \t\n", p.input[p.offset]) < 0 {
		p.offset++
	}
	c.Name = p.input[from:p.offset]
	if c.Name == "def" && p.consume(':') {
		name := p.scanWord()
		if isHeaderVariable(name) {
			name = p.scanHeaderName(name)
		}
		c.Arguments = []expansionText{{{Kind: nodeVariable, Name: name}}}
		return c, nil
	}
	p.skipSpace()
	if c.Name == "and" || c.Name == "or" {
		if !p.consume('{') {
			return nil, fmt.Errorf("expected an opening brace after %s", c.Name)
		}
		for p.skipSpace(); p.consume('{'); p.skipSpace() {
			inner, err := p.parseCondition()
			if err != nil {
				return nil, err
			}
			p.skipSpace()
			if !p.consume('}') {
				return nil, fmt.Errorf("a condition inside %s is missing its closing brace", c.Name)
			}
			c.Operands = append(c.Operands, inner)
		}
		p.consume('}')
		return c, nil
	}
	for len(c.Arguments) < conditionArity(c.Name) {
		p.skipSpace()
		if !p.consume('{') {
			return nil, fmt.Errorf("the condition %q is missing an argument", c.Name)
		}
		t, err := p.parseText(true)
		if err != nil {
			return nil, err
		}
		p.consume('}')
		c.Arguments = append(c.Arguments, t)
	}
	return c, nil
}

// conditionArity returns the number of arguments that the named condition takes.
func conditionArity(name string) int {
	switch name {
	case "first_delivery", "queue_running":
		return 0
	case "exists", "bool", "bool_lax", "isip", "isip4", "isip6", "saslauthd", "pam", "radius", "ldapauth", "pwcheck", "acl":
		return 1
	}
	return 2
}
