package exim

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
)

// configLine is a logical line after macro expansion, with its location.
type configLine struct {
	Text   string
	File   string
	Number int
}

// configOption is a setting, an ACL condition or an ACL modifier.
type configOption struct {
	Name, Value string
	// Not is set if the condition is negated with "!".
	Not bool
	configLine
}

// driverConfig is a router, a transport or an authenticator.
type driverConfig struct {
	Name    string
	Options []configOption
	configLine
}

// aclStatement is an ACL statement: a verb with its conditions and modifiers, which are in Options.
type aclStatement struct {
	Verb    string
	Options []configOption
	configLine
}

// aclConfig is a named access control list.
type aclConfig struct {
	Name       string
	Statements []aclStatement
}

// configFile is a parsed configuration.
type configFile struct {
	Main []configOption
	// Lists holds the named lists: domainlist, hostlist, addresslist and localpartlist.
	Lists []configOption
	ACLs  []aclConfig
	// Drivers holds the drivers by section: routers, transports and authenticators.
	Drivers map[string][]driverConfig
	// Rows holds the lines of all other sections, such as rewrite and retry.
	Rows map[string][]configLine
	// Lines holds all logical lines.
	Lines []configLine
	// Fallback is the reason why Exim did not parse the file, or "" if it did.
	Fallback string
	// section is the section of the line being added.
	section string
}

// macro is an Exim macro definition.
type macro struct{ name, text string }

// configReader holds the parser state across included files.
type configReader struct {
	lines  []configLine
	macros []macro
	// knowsBuild is set if macros includes those of the installed Exim.
	knowsBuild bool
	// outline holds the macro definitions and .include lines that make up the configuration.
	outline []string
	// skips is the stack of enclosing .ifdef conditionals.
	skips []ifdefState
}

// ifdefState is the state of one .ifdef: whether lines are being skipped, and whether a branch has been taken.
type ifdefState struct{ out, taken bool }

// readConfig parses the configuration file at path and the files that it includes. program is the path of Exim, or ""
// if it is not installed.
func readConfig(path, program string) (*configFile, error) {
	f := &configFile{Drivers: map[string][]driverConfig{}, Rows: map[string][]configLine{}, Fallback: "Exim is not installed"}
	if program != "" {
		var err error
		f.Lines, err = readWithExim(program, path)
		if err != nil {
			f.Fallback = err.Error()
		} else {
			f.Fallback = ""
		}
	}
	if f.Fallback != "" {
		r := &configReader{}
		if err := r.read(path); err != nil {
			return nil, err
		}
		f.Lines = r.lines
	}
	directory := strings.NewReplacer("${config_dir}", filepath.Dir(path), "$config_dir", filepath.Dir(path))
	for i := range f.Lines {
		l := &f.Lines[i]
		l.Text = directory.Replace(l.Text)
		if words := strings.Fields(l.Text); len(words) == 2 && words[0] == "begin" {
			f.section = words[1]
		} else if err := f.addToSection(*l); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// read collects the logical lines of the configuration at path.
func (r *configReader) read(path string) error {
	if debian, err := r.readDebian(path); debian {
		return err
	}
	return r.include(path, 0)
}

// include parses the file at path, which is depth levels of .include deep.
func (r *configReader) include(path string, depth int) error {
	if depth > 10 {
		return fmt.Errorf("%s: .include is nested too deeply; check for files that include each other", path)
	}
	if depth == 0 {
		r.outline = append(r.outline, ".include "+path)
	}
	text, err := textfile.Read(path)
	if err != nil {
		return err
	}
	lines := strings.Split(string(text), "\n")
	for i := 0; i < len(lines); i++ {
		l := configLine{strings.TrimSpace(lines[i]), path, i + 1}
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
	// macroDefinitionPattern matches NAME = text, or NAME == text for a redefinition.
	macroDefinitionPattern = lazyregexp.New(`^([A-Z_][A-Za-z0-9_]*)\s*(==?)\s*(.*)$`)
	// directivePattern matches a conditional or include directive.
	directivePattern = lazyregexp.New(`^\.(ifdef|ifndef|elifdef|elifndef|else|endif|include|include_if_exists)\b\s*(.*)$`)
	// builtInMacroPattern matches the macros that advertise Exim's build features. Without Exim, the parser assumes a GnuTLS
	// build with all features.
	builtInMacroPattern = lazyregexp.New(`\b_(HAVE|OPT|DRIVER)_`)
	// driverHeaderPattern matches the line that names a driver or an ACL.
	driverHeaderPattern = lazyregexp.New(`^([\w.-]+)\s*:$`)
	// aclVerbPattern matches the verb that starts an ACL statement.
	aclVerbPattern = lazyregexp.New(`^(accept|defer|deny|discard|drop|require|warn)\b\s*`)
	// settingPattern matches name = value, optionally negated.
	settingPattern = lazyregexp.New(`^(!?)\s*((?:set\s+)?[\w$]+)\s*=\s*(.*)$`)
	// namedListPattern matches the definition of a named list.
	namedListPattern = lazyregexp.New(`^(domainlist|hostlist|addresslist|localpartlist)(?:_cache)?\s+(\w+)\s*=\s*(.*)$`)
)

// parseLine processes one logical line: a directive, a macro definition or any other line.
func (r *configReader) parseLine(l configLine, depth int) error {
	if m := directivePattern.FindStringSubmatch(l.Text); m != nil {
		return r.applyDirective(m[1], m[2], l, depth)
	}
	// Ignore the lines in an inactive branch of .ifdef.
	if n := len(r.skips); n > 0 && r.skips[n-1].out {
		return nil
	}
	if m := macroDefinitionPattern.FindStringSubmatch(l.Text); m != nil {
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
	if l.Text != "" && l.Text[0] != '#' {
		r.lines = append(r.lines, l)
	}
	return nil
}

// expand substitutes the macros in text.
func (r *configReader) expand(text string) string {
	for _, m := range r.macros {
		text = strings.ReplaceAll(text, m.name, m.text)
	}
	return text
}

// applyDirective processes .ifdef, .include and the related directives.
func (r *configReader) applyDirective(word, argument string, l configLine, depth int) error {
	// If Exim's build options are unknown, its built-in macros count as defined, except for _HAVE_OPENSSL.
	defined := func() bool {
		return r.expand(argument) != argument || (!r.knowsBuild && builtInMacroPattern.MatchString(argument) && argument != "_HAVE_OPENSSL")
	}
	innermostIndex := len(r.skips) - 1
	skipping := innermostIndex >= 0 && r.skips[innermostIndex].out
	switch word {
	case "ifdef", "ifndef":
		active := defined() == (word == "ifdef")
		r.skips = append(r.skips, ifdefState{out: skipping || !active, taken: skipping || active})
		return nil
	case "include", "include_if_exists":
		if skipping {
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
	if innermostIndex < 0 {
		return fmt.Errorf("%s:%d: .%s without a matching .ifdef", l.File, l.Number, word)
	}
	switch word {
	case "endif":
		r.skips = r.skips[:innermostIndex]
	case "else":
		r.skips[innermostIndex] = ifdefState{out: r.skips[innermostIndex].taken, taken: true}
	default:
		active := defined() == (word == "elifdef")
		r.skips[innermostIndex] = ifdefState{out: r.skips[innermostIndex].taken || !active, taken: r.skips[innermostIndex].taken || active}
	}
	return nil
}

// addToSection parses a line according to the current section and stores it.
func (f *configFile) addToSection(l configLine) error {
	syntaxError := func() error {
		return fmt.Errorf("%s:%d: cannot parse %q in the %s section", l.File, l.Number, l.Text, f.section)
	}
	switch f.section {
	case "":
		if m := namedListPattern.FindStringSubmatch(strings.TrimPrefix(l.Text, "hide ")); m != nil {
			l.Text = m[0]
			f.Lists = append(f.Lists, configOption{Name: m[2], Value: unquoteValue(m[3]), configLine: l})
			return nil
		}
		f.Main = append(f.Main, parseOption(l))
	case "acl":
		return f.parseACLLine(l, syntaxError)
	case "routers", "transports", "authenticators":
		if m := driverHeaderPattern.FindStringSubmatch(l.Text); m != nil {
			f.Drivers[f.section] = append(f.Drivers[f.section], driverConfig{Name: m[1], configLine: l})
			return nil
		}
		all := f.Drivers[f.section]
		if len(all) == 0 {
			return syntaxError()
		}
		d := &all[len(all)-1]
		d.Options = append(d.Options, parseOption(l))
	default:
		f.Rows[f.section] = append(f.Rows[f.section], l)
	}
	return nil
}

// parseACLLine parses and stores a line of the acl section. syntaxError returns the error for invalid syntax.
func (f *configFile) parseACLLine(l configLine, syntaxError func() error) error {
	if m := driverHeaderPattern.FindStringSubmatch(l.Text); m != nil {
		f.ACLs = append(f.ACLs, aclConfig{Name: m[1]})
		return nil
	}
	if len(f.ACLs) == 0 {
		return syntaxError()
	}
	a := &f.ACLs[len(f.ACLs)-1]
	rest := l.Text
	if m := aclVerbPattern.FindStringSubmatch(l.Text); m != nil {
		a.Statements = append(a.Statements, aclStatement{Verb: m[1], configLine: l})
		rest = l.Text[len(m[0]):]
		if rest == "" {
			return nil
		}
	}
	if len(a.Statements) == 0 {
		return syntaxError()
	}
	s := &a.Statements[len(a.Statements)-1]
	if rest == "endpass" {
		s.Options = append(s.Options, configOption{Name: rest, configLine: l})
		return nil
	}
	m := settingPattern.FindStringSubmatch(rest)
	if m == nil {
		return syntaxError()
	}
	// The groups are an optional "!", the name and the value.
	s.Options = append(s.Options, configOption{Name: strings.Join(strings.Fields(m[2]), " "), Value: unquoteValue(m[3]), Not: m[1] != "", configLine: l})
	return nil
}

// parseOption parses "name = value", or the boolean forms "name", "no_name" and "not_name".
func parseOption(l configLine) configOption {
	name, value, ok := strings.Cut(l.Text, "=")
	name = strings.TrimSpace(strings.TrimPrefix(name, "hide "))
	if name == "daemon_smtp_port" {
		name += "s"
	}
	value = strings.TrimSpace(value)
	if ok {
		if boolean := map[string]string{"yes": "true", "true": "true", "no": "false", "false": "false"}[strings.ToLower(value)]; boolean != "" &&
			name != "data" {
			value = boolean
		}
		return configOption{Name: name, Value: unquoteValue(value), configLine: l}
	}
	for _, no := range []string{"no_", "not_"} {
		if bare, off := strings.CutPrefix(name, no); off {
			return configOption{Name: bare, Value: "false", configLine: l}
		}
	}
	return configOption{Name: name, Value: "true", configLine: l}
}

// unquoteValue removes the double quotes around value, if it has any, and interprets its escape sequences.
func unquoteValue(value string) string {
	if len(value) < 2 || value[0] != '"' || value[len(value)-1] != '"' {
		return value
	}
	if text, err := strconv.Unquote(value); err == nil {
		return text
	}
	return strings.ReplaceAll(value[1:len(value)-1], `\\`, `\`)
}

// findOption returns the last option with the given name, and whether there is one.
func findOption(options []configOption, name string) (configOption, bool) {
	for _, option := range slices.Backward(options) {
		if option.Name == name {
			return option, true
		}
	}
	return configOption{Name: name}, false
}
