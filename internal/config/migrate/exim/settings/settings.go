// Package settings reads Exim's configuration into options, lists, ACLs and drivers, with
// macros put in.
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

// Line is a logical one, with macros put in.
type Line struct {
	Text string
	File string
	No   int
}

// Option is a setting, a condition or a modifier.
type Option struct {
	Name, Value string
	// Not is set where an exclamation mark stands before a condition.
	Not bool
	Line
}

// Driver is a router, a transport or an authenticator.
type Driver struct {
	Name    string
	Options []Option
	Line
}

// Statement is one of an ACL: a verb, and what follows it.
type Statement struct {
	Verb string
	Said []Option
	Line
}

// ACL is one by its name.
type ACL struct {
	Name       string
	Statements []Statement
}

// File is the whole configuration.
type File struct {
	Main []Option
	// Lists are the named ones: domainlist, hostlist, addresslist, localpartlist.
	Lists []Option
	ACLs  []ACL
	// Drivers by section: routers, transports, authenticators.
	Drivers map[string][]Driver
	// Rows are those of the sections rewrite and retry.
	Rows map[string][]Line
}

// macro is a text that stands for another.
type macro struct{ name, text string }

// reader goes through the files.
type reader struct {
	File
	macros  []macro
	section string
	// skips are the conditions around the line: whether what follows is left out, and
	// whether a branch has been taken.
	skips []skip
}

type skip struct{ out, taken bool }

// Read reads a configuration, with the files that it includes.
func Read(path string) (*File, error) {
	r := &reader{File: File{Drivers: map[string][]Driver{}, Rows: map[string][]Line{}}}
	debian, err := r.debian(path)
	if !debian {
		err = r.include(path, 0)
	}
	if err != nil {
		return nil, err
	}
	return &r.File, nil
}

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
			l.Text, i = continued(lines, i)
		}
		if err := r.take(l, depth); err != nil {
			return err
		}
	}
	return nil
}

// continued is the logical line that begins at a place, and where it ends.
func continued(lines []string, at int) (text string, end int) {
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
	// definition is NAME = text; a second = changes one that is there.
	definition = regexp.MustCompile(`^([A-Z_][A-Za-z0-9_]*)\s*(==?)\s*(.*)$`)
	// directive is one for the reader.
	directive = regexp.MustCompile(`^\.(ifdef|ifndef|elifdef|elifndef|else|endif|include|include_if_exists)\b\s*(.*)$`)
	// builtIn finds the macros by which Exim says what it can do. It is taken to have all, with GnuTLS.
	builtIn = regexp.MustCompile(`\b_(HAVE|OPT|DRIVER)_`)
	// header is a driver's or an ACL's name.
	header = regexp.MustCompile(`^([\w.-]+)\s*:$`)
	// verb begins a statement of an ACL.
	verb = regexp.MustCompile(`^(accept|defer|deny|discard|drop|require|warn)\b\s*`)
	// setting is name = value, negated or not.
	setting = regexp.MustCompile(`^(!?)\s*((?:set\s+)?[\w$]+)\s*=\s*(.*)$`)
	// named is a list with a name.
	named = regexp.MustCompile(`^(domainlist|hostlist|addresslist|localpartlist)(?:_cache)?\s+(\w+)\s*=\s*(.*)$`)
)

// take takes one logical line.
func (r *reader) take(l Line, depth int) error {
	if m := directive.FindStringSubmatch(l.Text); m != nil {
		return r.direct(m[1], m[2], l, depth)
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
	return r.put(l)
}

// expand puts in what macros stand for.
func (r *reader) expand(text string) string {
	for _, m := range r.macros {
		text = strings.ReplaceAll(text, m.name, m.text)
	}
	return text
}

// direct follows .ifdef and the like.
func (r *reader) direct(word, argument string, l Line, depth int) error {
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

// put puts a line into its section.
func (r *reader) put(l Line) error {
	wrong := func() error {
		return fmt.Errorf("%s:%d: cannot parse %q in the %s section", l.File, l.No, l.Text, r.section)
	}
	switch r.section {
	case "":
		l.Text = strings.TrimPrefix(l.Text, "hide ")
		if m := named.FindStringSubmatch(l.Text); m != nil {
			r.Lists = append(r.Lists, Option{Name: m[2], Value: Unquote(m[3]), Line: l})
			return nil
		}
		r.Main = append(r.Main, readOption(l))
	case "acl":
		return r.rule(l, wrong)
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
		d.Options = append(d.Options, readOption(l))
	default:
		r.Rows[r.section] = append(r.Rows[r.section], l)
	}
	return nil
}

// rule takes a line of an ACL.
func (r *reader) rule(l Line, wrong func() error) error {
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

// readOption reads name = value, name alone, and no_name.
func readOption(l Line) Option {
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

// Unquote reads a value in quotes, which has escapes of its own.
func Unquote(value string) string {
	if len(value) < 2 || value[0] != '"' || value[len(value)-1] != '"' {
		return value
	}
	if text, err := strconv.Unquote(value); err == nil {
		return text
	}
	return strings.ReplaceAll(value[1:len(value)-1], `\\`, `\`)
}

// Get is an option's value, the last one if it stands twice.
func Get(options []Option, name string) (Option, bool) {
	for i := len(options) - 1; i >= 0; i-- {
		if options[i].Name == name {
			return options[i], true
		}
	}
	return Option{Name: name}, false
}
