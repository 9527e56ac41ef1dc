package sendmail

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/internal/lazyregexp"
)

// m4Timeout limits a run of m4, which loops forever on a recursive definition.
const m4Timeout = 30 * time.Second

// macroDirectories lists the places where distributions install Sendmail's m4 files.
var macroDirectories = []string{"/usr/share/sendmail/cf", "/usr/share/sendmail-cf", "/usr/share/sendmail", "/usr/local/share/sendmail/cf"}

var (
	// includesMacros matches the call that loads Sendmail's macros.
	includesMacros = lazyregexp.New(`include\([^)]*cf\.m4`)
	// traceRecord matches a record of m4's trace, up to its arguments.
	traceRecord = lazyregexp.New(`^(.*?):(\d+): -\d+- (\w+)`)
	// syncLine matches the line with which m4 -s gives the origin of the following output.
	syncLine = lazyregexp.New(`^#line (\d+)(?: "(.*)")?$`)
	// publicMacro matches the names of the macros that a .mc file can call with arguments.
	publicMacro = lazyregexp.New(`^([A-Z][A-Z0-9_]+|define|undefine|include|sinclude)$`)
)

// runM4 expands the .mc file at path, whose content is text, and returns the calls that m4 made. The file cannot
// run commands.
func runM4(m4, path, text string) (*parsedConfig, error) {
	args := []string{"-s", "-daflqt", "-D_NO_MAKEINFO_", "-Usyscmd", "-Uesyscmd"}
	if !includesMacros.MatchString(text) { // the build names cf.m4 on the command line
		i := slices.IndexFunc(macroDirectories, func(dir string) bool {
			_, err := os.Stat(dir + "/m4/cf.m4")
			return err == nil
		})
		if i < 0 {
			return nil, errors.New("the file cf.m4 is not installed")
		}
		args = append(args, macroDirectories[i]+"/m4/cf.m4")
	}
	ctx, cancel := context.WithTimeout(context.Background(), m4Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, m4, append(args, path)...)
	trace := &limitedText{cancel: cancel}
	out := &limitedText{cancel: cancel}
	cmd.Dir = filepath.Dir(path)
	cmd.Stdout = out
	cmd.Stderr = trace
	if err := cmd.Run(); err != nil {
		if m := regexp.MustCompile(`(?m)^\S*m4:(.*)$`).FindStringSubmatch(trace.String()); m != nil {
			return nil, fmt.Errorf("m4 failed: %s", m[1])
		}
		return nil, fmt.Errorf("m4 failed: %w", err)
	}
	t := &m4Tracer{dir: cmd.Dir, m4Interpreter: newM4Interpreter()}
	for _, record := range strings.Split(trace.String(), "m4trace:")[1:] {
		t.addRecord(record)
	}
	cf := t.addOutput(out.String())
	return &parsedConfig{Calls: t.expandArguments(), CF: cf, Expanded: true}, nil
}

// limitedText collects the output of m4, and stops m4 if there is more than any configuration produces.
type limitedText struct {
	strings.Builder
	cancel func()
}

// Write implements io.Writer.
func (l *limitedText) Write(p []byte) (int, error) {
	if l.Len() > 32<<20 {
		l.cancel()
		return 0, errors.New("m4 produced too much output")
	}
	return l.Builder.Write(p)
}

// m4Tracer collects the calls in m4's trace and output.
type m4Tracer struct {
	*m4Interpreter
	// dir is m4's working directory, and macros the directory of Sendmail's m4 files.
	dir, macros string
}

// isGenerator reports whether file is one of those that generate sendmail.cf. The files for operating systems and
// domains are not, because they contain settings. When it first sees m4/cf.m4, it stores the directory of Sendmail's
// macros in t.macros.
func (t *m4Tracer) isGenerator(file string) bool {
	if dir, ok := strings.CutSuffix(file, "m4/cf.m4"); ok && t.macros == "" {
		t.macros = dir
	}
	rest, ok := strings.CutPrefix(file, t.macros)
	dir, _, _ := strings.Cut(rest, "/")
	return ok && t.macros != "" && slices.Contains([]string{"m4", "feature", "mailer", "debian"}, dir) && !strings.HasSuffix(file, ".mc")
}

// absolute returns the path of a file that m4 names.
func (t *m4Tracer) absolute(file string) string {
	if filepath.IsAbs(file) {
		return file
	}
	return filepath.Join(t.dir, file)
}

// addRecord adds the call in a trace record, unless Sendmail's own macros made it.
func (t *m4Tracer) addRecord(record string) {
	// The groups are the file, the line and the macro name.
	m := traceRecord.FindStringSubmatch(record)
	if m == nil {
		return
	}
	line, _ := strconv.Atoi(m[2])
	c := newCall(m[3], tracedArguments(record[len(m[0]):]), t.absolute(m[1]), line)
	generated := t.isGenerator(m[1])
	if _, isUserMacro := t.defined[c.Name]; generated || isUserMacro ||
		(!isSectionMacro(c.Name) && (c.Args == nil || !publicMacro.MatchString(c.Name))) || t.isDerived(c) {
		return
	}
	if c.Name == "define" && len(c.Args) > 1 {
		t.defined[c.Arg(0)] = c.Args[1]
	}
	t.calls = append(t.calls, c)
}

// isDerived reports whether c is part of the expansion of the preceding call.
func (t *m4Tracer) isDerived(c macroCall) bool {
	if len(t.calls) == 0 {
		return false
	}
	last := t.calls[len(t.calls)-1]
	if last.File != c.File || last.Line != c.Line || last.Name == "define" {
		return false
	}
	switch name := c.Arg(0); c.Name {
	case "define":
		return strings.HasPrefix(name, "_") || strings.Contains(name, "_MF_") || (name == "MASQUERADE_NAME" && last.Name == "MASQUERADE_AS") ||
			(name == "confINPUT_MAIL_FILTERS" && last.Name == "INPUT_MAIL_FILTER")
	case "include":
		return strings.HasPrefix(name, t.macros)
	case "MAIL_FILTER":
		return last.Name == "INPUT_MAIL_FILTER" && last.Arg(0) == name
	}
	return c.Name == "PUSHDIVERT"
}

// tracedArguments parses the quoted arguments at the start of text. It returns nil if there are none.
func tracedArguments(text string) (args []string) {
	if len(text) < 2 || text[0] != '(' {
		return nil
	}
	left := byte('`')
	right := byte('\'')
	if text[1] == '[' { // after changequote([, ])
		left = '['
		right = ']'
	}
	depth := 0
	start := 0
	for i := 1; i < len(text) && (depth > 0 || text[i] != ')'); i++ {
		switch {
		case text[i] == left:
			depth++
			if depth == 1 {
				start = i + 1
			}
		case text[i] == right && depth > 0:
			depth--
			if depth == 0 {
				args = append(args, text[start:i])
			}
		}
	}
	return args
}

// addOutput adds the lines that the configuration writes in sendmail.cf syntax, and returns sendmail.cf.
func (t *m4Tracer) addOutput(output string) string {
	type place struct {
		file string
		line int
	}
	called := map[place]bool{}
	for _, c := range t.calls {
		called[place{c.File, c.Line}] = true
	}
	var cf strings.Builder
	var at place
	for line := range strings.Lines(output) {
		text := strings.TrimRight(line, "\r\n")
		// A sync line from m4 gives the source position of the output that follows.
		if m := syncLine.FindStringSubmatch(text); m != nil {
			at.line, _ = strconv.Atoi(m[1])
			if m[2] != "" {
				at.file = m[2]
			}
			continue
		}
		cf.WriteString(line)
		file := t.absolute(at.file)
		fromMacro := called[place{file, at.line}] && (strings.HasPrefix(text, "C{") || strings.HasPrefix(text, "F{"))
		if isSetting(text) && !t.isGenerator(at.file) && !fromMacro {
			t.calls = append(t.calls, parseCFLine(text, file, at.line, true))
		}
		at.line++
	}
	return cf.String()
}
