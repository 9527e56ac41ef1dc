package sendmail

import (
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
)

// Names of calls that do not stand for a macro.
const (
	// rawLineCall is a line in sendmail.cf syntax that has no equivalent macro.
	rawLineCall = "(line)"
	// unreadFileCall is an included file that could not be read. Its argument is the reason.
	unreadFileCall = "(unread)"
	// ruleSetsCall stands for all rule sets of a sendmail.cf file.
	ruleSetsCall = "(rule sets)"
)

// macroCall is a macro call, with the macros in its arguments expanded.
type macroCall struct {
	Name string
	Args []string
	// Text is the call as it appears in the report.
	Text string
	File string
	Line int
}

// Arg returns argument i without surrounding spaces, or "" if there is none.
func (c *macroCall) Arg(i int) string {
	if i < len(c.Args) {
		return strings.TrimSpace(c.Args[i])
	}
	return ""
}

// parsedConfig is a parsed configuration.
type parsedConfig struct {
	Calls []macroCall
	// CF is the text of sendmail.cf. It is empty if the built-in parser read a .mc file.
	CF string
	// Expanded is set if m4 read the file. Otherwise Fallback is the reason why it did not, if any.
	Expanded bool
	Fallback string
}

// readConfig parses sendmail.mc or sendmail.cf. m4 is the path of that program, or "" if it is not installed.
func readConfig(path, m4 string) (*parsedConfig, error) {
	raw, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	text := string(raw)
	if strings.HasSuffix(path, ".cf") {
		return &parsedConfig{Calls: parseCF(path, text), CF: text}, nil
	}
	reason := "m4 is not installed"
	if m4 != "" {
		c, err := runM4(m4, path, text)
		if err == nil {
			return c, nil
		}
		reason = err.Error()
	}
	calls, err := interpretM4(path, text)
	return &parsedConfig{Calls: calls, Fallback: reason}, err
}

// newCall returns a call with its report text.
func newCall(name string, args []string, file string, line int) macroCall {
	text := name
	if args != nil {
		text += "(`" + strings.Join(args, "', `") + "')"
	}
	return macroCall{Name: name, Args: args, Text: strings.Join(strings.Fields(text), " "), File: file, Line: line}
}

// sectionMacro matches the macros without arguments that introduce lines in sendmail.cf syntax.
var sectionMacro = lazyregexp.New(`^(MAILER_DEFINITIONS|LOCAL_(CONFIG|NET_CONFIG|RULESETS|RULE_\d|UUCP|DNSBL|(SRV|CLT)_FEATURES|TRY_TLS|TLS_(RCPT|CLIENT|SERVER)))$`)

// isSectionMacro reports whether the named macro only introduces lines in sendmail.cf syntax.
func isSectionMacro(name string) bool { return sectionMacro.MatchString(name) }
