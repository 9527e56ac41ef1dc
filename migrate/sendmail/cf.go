package sendmail

import (
	"strings"

	"quorumta/internal/lazyregexp"
)

// macroByClass maps the classes of sendmail.cf to the macros that add to them. The macro that reads a file has the
// same name with the suffix _FILE.
var macroByClass = map[string]string{
	"w": "LOCAL_DOMAIN", "R": "RELAY_DOMAIN", "E": "EXPOSED_USER", "L": "LOCAL_USER", "G": "GENERICS_DOMAIN", "M": "MASQUERADE_DOMAIN",
	"N": "MASQUERADE_EXCEPTION", "VirtHost": "VIRTUSER_DOMAIN", "TrustAuthMech": "TRUST_AUTH_MECH",
}

// macroByDefinition maps the start of a macro or option line in sendmail.cf to the m4 variable that generates it.
var macroByDefinition = map[string]string{
	"DS": "SMART_HOST", "DH": "MAIL_HUB", "DL": "LUSER_RELAY", "DR": "LOCAL_RELAY", "Dj": "confDOMAIN_NAME", "DM": "MASQUERADE_NAME",
	"O AliasFile": "ALIAS_FILE", "O MaxMessageSize": "confMAX_MESSAGE_SIZE", "O MaxRecipientsPerMessage": "confMAX_RCPTS_PER_MESSAGE",
	"O Timeout.queuereturn": "confTO_QUEUERETURN", "O Timeout.queuewarn": "confTO_QUEUEWARN", "O ServerCertFile": "confSERVER_CERT",
	"O ServerKeyFile": "confSERVER_KEY", "O InputMailFilters": "confINPUT_MAIL_FILTERS", "O ForwardPath": "confFORWARD_PATH",
}

// featureByTable maps the map names of sendmail.cf to the features that declare them.
var featureByTable = map[string]string{
	"access": "access_db", "mailertable": "mailertable", "virtuser": "virtusertable", "generics": "genericstable", "authinfo": "authinfo",
}

var (
	classLine      = lazyregexp.New(`^([CF])(?:\{(\w+)\}|(\w))\s*(.*)$`)
	definitionLine = lazyregexp.New(`^(?:(D\w)|(O [\w.]+)\s*=)\s*(.*)$`)
	tableLine      = lazyregexp.New(`^K(\w+)\s+(.*)$`)
	filterLine     = lazyregexp.New(`^X([\w.-]+),\s*(.*)$`)
)

// parseCFLine returns the call that is equivalent to a line in sendmail.cf syntax. In a .mc file, only classes and
// the host name are recognized, because the generated lines may override others.
func parseCFLine(text, file string, line int, inMC bool) macroCall {
	c := macroCall{Name: rawLineCall, Text: strings.Join(strings.Fields(text), " "), File: file, Line: line}
	class := classLine.FindStringSubmatch(text)
	definition := definitionLine.FindStringSubmatch(text)
	table := tableLine.FindStringSubmatch(text)
	filter := filterLine.FindStringSubmatch(text)
	switch {
	// Cx or C{name} lists the members of a class, and Fx or F{name} names a file of them.
	case class != nil && macroByClass[class[2]+class[3]] != "":
		c.Name = macroByClass[class[2]+class[3]]
		c.Args = class[4:]
		if class[1] == "F" {
			c.Name += "_FILE"
		}
	case inMC && !strings.HasPrefix(text, "Dj"):
		return c
	// Dx defines a macro, and "O Name=" sets an option.
	case definition != nil && macroByDefinition[definition[1]+definition[2]] != "":
		c.Name = "define"
		c.Args = []string{macroByDefinition[definition[1]+definition[2]], definition[3]}
	case definition != nil && definition[2] == "O DaemonPortOptions":
		c.Name = "DAEMON_OPTIONS"
		c.Args = definition[3:]
	case table != nil && featureByTable[table[1]] != "":
		c.Name = "FEATURE"
		c.Args = []string{featureByTable[table[1]], table[2]}
	case filter != nil:
		c.Name = "MAIL_FILTER"
		c.Args = filter[1:]
	}
	return c
}

// isSetting reports whether a line in sendmail.cf syntax is neither blank nor a comment.
func isSetting(line string) bool {
	line = strings.TrimSpace(line)
	return line != "" && line[0] != '#'
}

// parseCF returns the calls that are equivalent to a sendmail.cf file. One call stands for all rule sets.
func parseCF(path, text string) []macroCall {
	// The file lists its listeners in full.
	calls := []macroCall{{Name: "FEATURE", Args: []string{"no_default_msa"}, Text: "O DaemonPortOptions", File: path, Line: 1}}
	hasRules := false
	for i, line := range strings.Split(text, "\n") {
		if !isSetting(line) || line[0] == ' ' || line[0] == '\t' { // a continuation is reported with its first line
			continue
		}
		switch {
		case line[0] != 'R' && line[0] != 'S':
			calls = append(calls, parseCFLine(strings.TrimSpace(line), path, i+1, false))
		case !hasRules:
			hasRules = true
			calls = append(calls, macroCall{Name: ruleSetsCall, Text: "rule sets", File: path, Line: i + 1})
		}
	}
	return calls
}
