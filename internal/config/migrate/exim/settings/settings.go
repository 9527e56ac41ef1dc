// Package settings parses an Exim configuration into options, named lists, ACLs and drivers. It expands macros
// and follows includes and conditionals, but leaves string expansions to package expansion. Calls to Read
// share no state.
package settings

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"quorumta/internal/system/textfile"
)

// Line is a logical line after macro expansion, with its location.
type Line struct {
	Text string
	File string
	No   int
}

// Option is a setting, an ACL condition or an ACL modifier.
type Option struct {
	Name, Value string
	// Not is set if the condition is negated with "!".
	Not bool
	Line
}

// Driver is a router, a transport or an authenticator.
type Driver struct {
	Name    string
	Options []Option
	Line
}

// Statement is an ACL statement: a verb with its conditions and modifiers, which are in Said.
type Statement struct {
	Verb string
	Said []Option
	Line
}

// ACL is a named access control list.
type ACL struct {
	Name       string
	Statements []Statement
}

// File is a parsed configuration.
type File struct {
	Main []Option
	// Lists holds the named lists: domainlist, hostlist, addresslist and localpartlist.
	Lists []Option
	ACLs  []ACL
	// Drivers holds the drivers by section: routers, transports and authenticators.
	Drivers map[string][]Driver
	// Rows holds the lines of all other sections, such as rewrite and retry.
	Rows map[string][]Line
}

// macro is an Exim macro definition.
type macro struct{ name, text string }

// reader holds the parser state across included files.
type reader struct {
	File
	macros  []macro
	section string
	// skips is the stack of enclosing .ifdef conditionals.
	skips []skip
}

// skip is the state of one .ifdef: whether lines are being skipped, and whether a branch has been taken.
type skip struct{ out, taken bool }

// Read parses the configuration file at path and the files that it includes.
func Read(path string) (*File, error) {
	r := &reader{File: File{Drivers: map[string][]Driver{}, Rows: map[string][]Line{}}}
	debian, err := r.readDebian(path)
	if !debian {
		err = r.include(path, 0)
	}
	if err != nil {
		return nil, err
	}
	return &r.File, nil
}

// include parses the file at path, which is depth levels of .include deep.
func (r *reader) include(path string, depth int) error {
	if depth > 10 {
		return fmt.Errorf("%s: .include is nested too deeply; check for files that include each other", path)
	}
	text, err := textfile.Read(path)
	if err != nil {
		return err
	}
	lines := strings.Split(string(text), "\n")
	for i := 0; i < len(lines); i++ {
		l := Line{strings.TrimSpace(lines[i]), path, i + 1}
		if l.Text == "" || l.Text[0] == '#' {
			continue
		}
		if strings.HasSuffix(l.Text, `\`) {
			l.Text, i = joinContinuation(lines, i)
		}
		if err := r.parseLine(l, depth); err != nil {
			return err
		}
	}
	return nil
}

// joinContinuation joins the backslash-continued lines that start at index at, and returns the text and the
// index of the last line.
func joinContinuation(lines []string, at int) (text string, end int) {
	var b strings.Builder
	part, more := strings.CutSuffix(strings.TrimSpace(lines[at]), `\`)
	b.WriteString(part)
	for more && at+1 < len(lines) {
		at++
		if next := strings.TrimSpace(lines[at]); !strings.HasPrefix(next, "#") {
			part, more = strings.CutSuffix(next, `\`)
			b.WriteString(part)
		}
	}
	if more {
		b.WriteByte('\\')
	}
	return b.String(), at
}

var (
	// definition matches NAME = text, or NAME == text for a redefinition.
	definition = regexp.MustCompile(`^([A-Z_][A-Za-z0-9_]*)\s*(==?)\s*(.*)$`)
	// directive matches a conditional or include directive.
	directive = regexp.MustCompile(`^\.(ifdef|ifndef|elifdef|elifndef|else|endif|include|include_if_exists)\b\s*(.*)$`)
	// builtIn matches the macros that advertise Exim's build features. The parser assumes a GnuTLS build with
	// all features.
	builtIn = regexp.MustCompile(`\b_(HAVE|OPT|DRIVER)_`)
	// header matches the line that names a driver or an ACL.
	header = regexp.MustCompile(`^([\w.-]+)\s*:$`)
	// verb matches the verb that starts an ACL statement.
	verb = regexp.MustCompile(`^(accept|defer|deny|discard|drop|require|warn)\b\s*`)
	// setting matches name = value, optionally negated.
	setting = regexp.MustCompile(`^(!?)\s*((?:set\s+)?[\w$]+)\s*=\s*(.*)$`)
	// namedList matches the definition of a named list.
	namedList = regexp.MustCompile(`^(domainlist|hostlist|addresslist|localpartlist)(?:_cache)?\s+(\w+)\s*=\s*(.*)$`)
)

// parseLine processes one logical line: a directive, a macro definition, a section start or a setting.
func (r *reader) parseLine(l Line, depth int) error {
	if m := directive.FindStringSubmatch(l.Text); m != nil {
		return r.applyDirective(m[1], m[2], l, depth)
	}
	if n := len(r.skips); n > 0 && r.skips[n-1].out {
		return nil
	}
	if m := definition.FindStringSubmatch(l.Text); m != nil {
		text := r.expand(m[3])
		for i := range r.macros {
			if r.macros[i].name == m[1] {
				r.macros[i].text = text
				return nil
			}
		}
		r.macros = append(r.macros, macro{m[1], text})
		return nil
	}
	l.Text = strings.TrimSpace(r.expand(l.Text))
	if l.Text == "" {
		return nil
	}
	if section, ok := strings.CutPrefix(l.Text, "begin "); ok {
		r.section = strings.TrimSpace(section)
		return nil
	}
	return r.addToSection(l)
}

// expand substitutes the macros in text.
func (r *reader) expand(text string) string {
	for _, m := range r.macros {
		text = strings.ReplaceAll(text, m.name, m.text)
	}
	return text
}

// applyDirective processes .ifdef, .include and the related directives.
func (r *reader) applyDirective(word, argument string, l Line, depth int) error {
	defined := func() bool {
		return r.expand(argument) != argument || builtIn.MatchString(argument) && argument != "_HAVE_OPENSSL"
	}
	n := len(r.skips) - 1
	outer := n >= 0 && r.skips[n].out
	switch word {
	case "ifdef", "ifndef":
		holds := defined() == (word == "ifdef")
		r.skips = append(r.skips, skip{out: outer || !holds, taken: outer || holds})
		return nil
	case "include", "include_if_exists":
		if outer {
			return nil
		}
		path := strings.Trim(r.expand(argument), `"`)
		if !filepath.IsAbs(path) {
			path = filepath.Join(filepath.Dir(l.File), path)
		}
		err := r.include(path, depth+1)
		if word == "include_if_exists" && errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	if n < 0 {
		return fmt.Errorf("%s:%d: .%s without a matching .ifdef", l.File, l.No, word)
	}
	switch word {
	case "endif":
		r.skips = r.skips[:n]
	case "else":
		r.skips[n] = skip{out: r.skips[n].taken, taken: true}
	default:
		holds := defined() == (word == "elifdef")
		r.skips[n] = skip{out: r.skips[n].taken || !holds, taken: r.skips[n].taken || holds}
	}
	return nil
}

// addToSection parses a line according to the current section and stores it.
func (r *reader) addToSection(l Line) error {
	wrong := func() error {
		return fmt.Errorf("%s:%d: cannot parse %q in the %s section", l.File, l.No, l.Text, r.section)
	}
	switch r.section {
	case "":
		l.Text = strings.TrimPrefix(l.Text, "hide ")
		if m := namedList.FindStringSubmatch(l.Text); m != nil {
			r.Lists = append(r.Lists, Option{Name: m[2], Value: Unquote(m[3]), Line: l})
			return nil
		}
		r.Main = append(r.Main, parseOption(l))
	case "acl":
		return r.parseACLLine(l, wrong)
	case "routers", "transports", "authenticators":
		if m := header.FindStringSubmatch(l.Text); m != nil {
			r.Drivers[r.section] = append(r.Drivers[r.section], Driver{Name: m[1], Line: l})
			return nil
		}
		all := r.Drivers[r.section]
		if len(all) == 0 {
			return wrong()
		}
		d := &all[len(all)-1]
		d.Options = append(d.Options, parseOption(l))
	default:
		r.Rows[r.section] = append(r.Rows[r.section], l)
	}
	return nil
}

// parseACLLine parses and stores a line of the acl section. wrong returns the error for invalid syntax.
func (r *reader) parseACLLine(l Line, wrong func() error) error {
	if m := header.FindStringSubmatch(l.Text); m != nil {
		r.ACLs = append(r.ACLs, ACL{Name: m[1]})
		return nil
	}
	if len(r.ACLs) == 0 {
		return wrong()
	}
	a := &r.ACLs[len(r.ACLs)-1]
	rest := l.Text
	if m := verb.FindStringSubmatch(l.Text); m != nil {
		a.Statements = append(a.Statements, Statement{Verb: m[1], Line: l})
		if rest = l.Text[len(m[0]):]; rest == "" {
			return nil
		}
	}
	if len(a.Statements) == 0 {
		return wrong()
	}
	s := &a.Statements[len(a.Statements)-1]
	if rest == "endpass" {
		s.Said = append(s.Said, Option{Name: rest, Line: l})
		return nil
	}
	m := setting.FindStringSubmatch(rest)
	if m == nil {
		return wrong()
	}
	s.Said = append(s.Said, Option{Name: strings.Join(strings.Fields(m[2]), " "), Value: Unquote(m[3]), Not: m[1] != "", Line: l})
	return nil
}

// parseOption parses "name = value", or the boolean forms "name", "no_name" and "not_name".
func parseOption(l Line) Option {
	name, value, ok := strings.Cut(l.Text, "=")
	name = strings.TrimSpace(strings.TrimPrefix(name, "hide "))
	if ok {
		return Option{Name: name, Value: Unquote(strings.TrimSpace(value)), Line: l}
	}
	for _, no := range []string{"no_", "not_"} {
		if bare, off := strings.CutPrefix(name, no); off {
			return Option{Name: bare, Value: "false", Line: l}
		}
	}
	return Option{Name: name, Value: "true", Line: l}
}

// Unquote removes the double quotes around value, if it has any, and interprets its escape sequences.
func Unquote(value string) string {
	if len(value) < 2 || value[0] != '"' || value[len(value)-1] != '"' {
		return value
	}
	if text, err := strconv.Unquote(value); err == nil {
		return text
	}
	return strings.ReplaceAll(value[1:len(value)-1], `\\`, `\`)
}

// Get returns the last option with the given name, and whether there is one.
func Get(options []Option, name string) (Option, bool) {
	for i := len(options) - 1; i >= 0; i-- {
		if options[i].Name == name {
			return options[i], true
		}
	}
	return Option{Name: name}, false
}
