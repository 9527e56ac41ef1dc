package sendmail

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
	"quorumta/internal/textutil"
)

// Limits that stop recursive definitions and includes.
const (
	maxExpansions    = 20_000
	maxExpandedBytes = 8 << 20
	maxNesting       = 100
)

// m4Input is a file or an expansion that remains to be read, with its location.
type m4Input struct {
	text, file string
	line       int
	isFile     bool
}

// m4Interpreter implements the subset of m4 that .mc files commonly use. It records the calls of all other macros
// without expanding them.
type m4Interpreter struct {
	// inputs is a stack. The last one is read first.
	inputs  []m4Input
	defined map[string]string
	calls   []macroCall
	// comments is set while # starts a comment, which is until Sendmail's macros are loaded. discard is set
	// after divert(-1).
	comments, discard                bool
	expansions, expandedBytes, depth int
	err                              error
}

// newM4Interpreter returns an interpreter with the defaults of Sendmail's macros that arguments refer to.
func newM4Interpreter() *m4Interpreter {
	return &m4Interpreter{defined: map[string]string{"MAIL_SETTINGS_DIR": "/etc/mail/", "DATABASE_MAP_TYPE": "hash"}}
}

// interpretM4 returns the calls in the .mc file at path, whose content is text.
func interpretM4(path, text string) ([]macroCall, error) {
	p := newM4Interpreter()
	p.inputs = []m4Input{{text + "\n", path, 1, true}}
	p.comments = includesMacros.MatchString(text)
	var line strings.Builder
	var start m4Input
	for at := p.currentInput(); at != nil; at = p.currentInput() {
		if line.Len() == 0 {
			start = *at
		}
		token, _ := p.nextToken()
		for part := range strings.Lines(token) {
			if !p.discard {
				line.WriteString(part)
			}
			if strings.HasSuffix(part, "\n") {
				if isSetting(line.String()) {
					p.calls = append(p.calls, parseCFLine(strings.TrimRight(line.String(), "\r\n"), start.file, start.line, true))
				}
				line.Reset()
			}
		}
	}
	if p.err != nil {
		return nil, fmt.Errorf("%s:%d: %w", start.file, start.line, p.err)
	}
	return p.expandArguments(), nil
}

// expandArguments returns the calls after expanding the macros in their values, as m4 does when it uses them.
func (p *m4Interpreter) expandArguments() []macroCall {
	for _, c := range p.calls {
		for i := range c.Args {
			if i == 0 && (c.Name == "define" || c.Name == "undefine" || c.Name == unreadFileCall) {
				continue
			}
			interpreter := &m4Interpreter{defined: p.defined, inputs: []m4Input{{text: c.Args[i]}}}
			var b strings.Builder
			for interpreter.currentInput() != nil {
				token, _ := interpreter.nextToken()
				b.WriteString(token)
			}
			// Keep the original text if its expansion fails or is itself a setting.
			if interpreter.err == nil && len(interpreter.calls) == 0 {
				c.Args[i] = b.String()
			}
		}
	}
	return p.calls
}

// currentInput returns the input that is read next, or nil at the end or after an error.
func (p *m4Interpreter) currentInput() *m4Input {
	for len(p.inputs) > 0 && p.err == nil {
		if in := &p.inputs[len(p.inputs)-1]; in.text != "" {
			return in
		}
		p.inputs = p.inputs[:len(p.inputs)-1]
	}
	return nil
}

// peek returns the next byte, or 0 at the end.
func (p *m4Interpreter) peek() byte {
	if in := p.currentInput(); in != nil {
		return in.text[0]
	}
	return 0
}

// take consumes and returns the bytes at the start of the input for which accepts returns true.
func (p *m4Interpreter) take(accepts func(c byte) bool) string {
	var b strings.Builder
	for in := p.currentInput(); in != nil && accepts(in.text[0]); in = p.currentInput() {
		b.WriteByte(in.text[0])
		if in.text[0] == '\n' && in.isFile {
			in.line++
		}
		in.text = in.text[1:]
	}
	return b.String()
}

// takeByte consumes and returns the next byte.
func (p *m4Interpreter) takeByte() string {
	n := 0
	return p.take(func(byte) bool { n++; return n == 1 })
}

// nextToken consumes a token and returns its output. punctuation is set for a single unquoted byte.
func (p *m4Interpreter) nextToken() (text string, punctuation bool) {
	switch c := p.peek(); {
	case c == '`':
		depth := 0
		text = p.take(func(c byte) bool {
			if c == '`' {
				depth++
			} else if c == '\'' {
				depth--
			}
			return depth > 0
		})
		if p.takeByte() == "" {
			p.err = errors.New("a quoted string is not closed")
		}
		return text[1:], false
	case c == '#' && p.comments:
		return p.take(func(c byte) bool { return c != '\n' }), false
	// A macro name starts with a letter or an underscore, not with a digit.
	case textutil.IsWordByte(c) && c > '9':
		at := *p.currentInput()
		return p.call(p.take(textutil.IsWordByte), at), false
	}
	return p.takeByte(), true
}

// arguments consumes and returns the arguments of a call, or nil if it has none.
func (p *m4Interpreter) arguments() (args []string) {
	if p.peek() != '(' {
		return nil
	}
	p.depth++
	if p.depth > maxNesting {
		p.err = errors.New("macro calls are nested too deeply")
	}
	defer func() { p.depth-- }()
	for separator := p.takeByte(); separator != ")"; {
		p.take(func(c byte) bool { return c == ' ' || c == '\t' || c == '\n' })
		var b strings.Builder
		for openParentheses := 0; ; {
			if p.currentInput() == nil {
				p.err = errors.Join(p.err, errors.New("an argument list is not closed"))
				return append(args, "")
			}
			token, punctuation := p.nextToken()
			if punctuation && openParentheses == 0 && (token == "," || token == ")") {
				separator = token
				break
			}
			b.WriteString(token)
			if punctuation {
				openParentheses += strings.Count(token, "(") - strings.Count(token, ")")
			}
		}
		args = append(args, b.String())
	}
	return args
}

var (
	// m4BuiltInPattern matches the m4 macros that are recognized only with arguments.
	m4BuiltInPattern = lazyregexp.New(`^(ifdef|ifelse|defn|divert|pushdef|popdef|changequote|changecom|eval|e?syscmd|undivert)$`)
	// m4ParameterPattern matches a reference to an argument in a definition.
	m4ParameterPattern = lazyregexp.New(`\$\d`)
)

// call processes the word name, which starts at the given location. It returns the word unless it is a macro.
func (p *m4Interpreter) call(name string, at m4Input) string {
	definition, isDefined := p.defined[name]
	switch {
	case name == "dnl":
		p.take(func(c byte) bool { return c != '\n' })
		p.takeByte()
	case isDefined:
		args := append([]string{name}, p.arguments()...)
		p.push(at, m4ParameterPattern.ReplaceAllStringFunc(definition, func(ref string) string {
			if i, _ := strconv.Atoi(ref[1:]); i < len(args) {
				return args[i]
			}
			return ""
		}))
	case isSectionMacro(name):
		p.discard = false
		p.calls = append(p.calls, newCall(name, nil, at.file, at.line))
	case p.peek() == '(' && (publicMacro.MatchString(name) || m4BuiltInPattern.MatchString(name)):
		p.apply(newCall(name, p.arguments(), at.file, at.line), at)
	default:
		return name
	}
	return ""
}

// push makes text the next input.
func (p *m4Interpreter) push(at m4Input, text string) {
	at.text = text
	at.isFile = false
	p.pushInput(at)
}

// pushInput makes in the next input, unless a limit is exceeded.
func (p *m4Interpreter) pushInput(in m4Input) {
	p.expansions++
	p.expandedBytes += len(in.text)
	if p.expansions > maxExpansions || p.expandedBytes > maxExpandedBytes {
		p.err = errors.New("a macro or an included file is recursive")
	}
	p.inputs = append(p.inputs, in)
}

// apply executes the call if it is one of the implemented macros, and records it if it may be a setting.
func (p *m4Interpreter) apply(c macroCall, at m4Input) {
	// In m4, missing arguments are empty.
	args := append(slices.Clone(c.Args), "", "", "")
	definition, isDefined := p.defined[args[0]]
	switch c.Name {
	case "divert":
		p.discard = strings.HasPrefix(c.Arg(0), "-")
		return
	case "defn":
		p.push(at, "`"+definition+"'")
		return
	case "ifdef":
		p.push(at, map[bool]string{true: args[1], false: args[2]}[isDefined])
		return
	case "ifelse":
		// ifelse(a, b, then, c, d, then, …, else): skip each triple whose first two arguments differ.
		for args = c.Args; len(args) > 5 && args[0] != args[1]; {
			args = args[3:]
		}
		args = append(slices.Clone(args), "", "", "")
		if len(c.Args) > 2 {
			p.push(at, map[bool]string{true: args[2], false: args[3]}[args[0] == args[1]])
		}
		return
	case "define":
		p.defined[args[0]] = args[1]
	case "undefine":
		delete(p.defined, args[0])
	case "include", "sinclude":
		if err := p.include(c.Arg(0), at); err != nil && c.Name == "include" {
			c.Name = unreadFileCall
			c.Args = []string{err.Error()}
		}
	}
	p.calls = append(p.calls, c)
}

// include makes a file the next input. For Sendmail's macros, it applies only their effect on the syntax.
func (p *m4Interpreter) include(path string, at m4Input) error {
	if filepath.Base(path) == "cf.m4" {
		p.comments = false
		p.discard = false
		return nil
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(at.file), path)
	}
	text, err := textfile.Read(path)
	if err == nil {
		p.pushInput(m4Input{string(text), path, 1, true})
	}
	return err
}
