package sendmail

import (
	"path/filepath"
	"regexp"
	"strings"

	"quorumta/internal/system/textfile"
)

// macro is a macro call in sendmail.mc.
type macro struct {
	name string
	args []string
	text string
	line int
}

// arg returns argument i without surrounding spaces, or "" if there is none.
func (s *macro) arg(i int) string {
	if i < len(s.args) {
		return strings.TrimSpace(s.args[i])
	}
	return ""
}

// macroStart matches a macro name and its opening parenthesis.
var macroStart = regexp.MustCompile(`([A-Za-z_]\w*)\(`)

// readMacros returns the macro calls in a sendmail.mc file, or the equivalent calls for a sendmail.cf file.
func readMacros(path string) ([]macro, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	if strings.HasSuffix(path, ".cf") {
		return parseCF(string(text)), nil
	}
	var list []macro
	quiet := false // text between divert(-1) and divert(0) is a comment
	all := string(text)
	for at := 0; at < len(all); {
		end := strings.IndexByte(all[at:], '\n')
		if end < 0 {
			end = len(all) - at
		}
		m := macroStart.FindStringSubmatchIndex(all[at : at+end])
		comment := strings.Index(all[at:at+end], "dnl")
		hash := strings.HasPrefix(strings.TrimSpace(all[at:at+end]), "#")
		if m == nil || hash || comment >= 0 && comment < m[0] {
			at += end + 1
			continue
		}
		s := macro{name: all[at+m[2] : at+m[3]], line: strings.Count(all[:at], "\n") + 1}
		var after int
		s.args, after = parseArguments(all, at+m[1])
		s.text = strings.Join(strings.Fields(all[at+m[2]:after]), " ")
		if at = after; s.name == "divert" {
			quiet = strings.HasPrefix(s.arg(0), "-")
		} else if !quiet {
			list = append(list, s)
		}
	}
	return list, nil
}

// parseArguments parses the macro arguments that start at offset at, just after the opening parenthesis. It
// strips one level of m4 quotes, and returns the offset after the closing parenthesis.
func parseArguments(text string, at int) (list []string, end int) {
	var b strings.Builder
	quotes, brackets := 0, 1
	for ; at < len(text); at++ {
		c := text[at]
		switch {
		case c == '`':
			if quotes++; quotes == 1 {
				continue
			}
		case c == '\'' && quotes > 0:
			if quotes--; quotes == 0 {
				continue
			}
		case quotes == 0 && c == '(':
			brackets++
		case quotes == 0 && c == ')':
			if brackets--; brackets == 0 {
				return append(list, b.String()), at + 1
			}
		case quotes == 0 && c == ',' && brackets == 1:
			list = append(list, b.String())
			b.Reset()
			continue
		}
		b.WriteByte(c)
	}
	return append(list, b.String()), at
}

// cfMacros maps lines of sendmail.cf to the macros that generate them.
var cfMacros = []struct {
	is   *regexp.Regexp
	name string
	args []string
}{
	{regexp.MustCompile(`^DS(\S.*)$`), "define", []string{"SMART_HOST"}},
	{regexp.MustCompile(`^DH(\S.*)$`), "define", []string{"MAIL_HUB"}},
	{regexp.MustCompile(`^DL(\S.*)$`), "define", []string{"LUSER_RELAY"}},
	{regexp.MustCompile(`^Dj(\S.*)$`), "define", []string{"confDOMAIN_NAME"}},
	{regexp.MustCompile(`^DM(\S.*)$`), "MASQUERADE_AS", nil},
	{regexp.MustCompile(`^CE(\S.*)$`), "EXPOSED_USER", nil},
	{regexp.MustCompile(`^Cw(\S.*)$`), "LOCAL_DOMAIN", nil},
	{regexp.MustCompile(`^CR(\S.*)$`), "RELAY_DOMAIN", nil},
	{regexp.MustCompile(`^Fw(?:-o\s*)?(/\S+)`), "CW_FILE", nil},
	{regexp.MustCompile(`^FR(?:-o\s*)?(/\S+)`), "RELAY_DOMAIN_FILE", nil},
	{regexp.MustCompile(`^Kaccess\s+(.*)$`), "FEATURE", []string{"access_db"}},
	{regexp.MustCompile(`^Kmailertable\s+(.*)$`), "FEATURE", []string{"mailertable"}},
	{regexp.MustCompile(`^Kvirtuser\s+(.*)$`), "FEATURE", []string{"virtusertable"}},
	{regexp.MustCompile(`^Kgenerics\s+(.*)$`), "FEATURE", []string{"genericstable"}},
	{regexp.MustCompile(`^Kauthinfo\s+(.*)$`), "FEATURE", []string{"authinfo"}},
	{regexp.MustCompile(`^O AliasFile=(.*)$`), "define", []string{"ALIAS_FILE"}},
	{regexp.MustCompile(`^O MaxMessageSize=(.*)$`), "define", []string{"confMAX_MESSAGE_SIZE"}},
	{regexp.MustCompile(`^O MaxRecipientsPerMessage=(.*)$`), "define", []string{"confMAX_RCPTS_PER_MESSAGE"}},
	{regexp.MustCompile(`^O Timeout\.queuereturn=(.*)$`), "define", []string{"confTO_QUEUERETURN"}},
	{regexp.MustCompile(`^O Timeout\.queuewarn=(.*)$`), "define", []string{"confTO_QUEUEWARN"}},
	{regexp.MustCompile(`^O ServerCertFile=(.*)$`), "define", []string{"confSERVER_CERT"}},
	{regexp.MustCompile(`^O ServerKeyFile=(.*)$`), "define", []string{"confSERVER_KEY"}},
	{regexp.MustCompile(`^O DaemonPortOptions=(.*)$`), "DAEMON_OPTIONS", nil},
	{regexp.MustCompile(`^X(\w+),\s*(.*)$`), "INPUT_MAIL_FILTER", nil},
}

// parseCF returns the macro calls that correspond to the recognized lines of a sendmail.cf file.
func parseCF(text string) (list []macro) {
	for i, line := range strings.Split(text, "\n") {
		for _, l := range cfMacros {
			if m := l.is.FindStringSubmatch(strings.TrimSpace(line)); m != nil {
				list = append(list, macro{name: l.name, args: append(append([]string{}, l.args...), m[1:]...), text: strings.TrimSpace(line), line: i + 1})
			}
		}
	}
	return list
}

// tablePath returns the source file of a map specification such as "hash -o /etc/mail/access.db". If spec has
// no path, it returns the file otherwise in /etc/mail.
func tablePath(spec, otherwise string) string {
	for _, word := range strings.Fields(spec) {
		if strings.HasPrefix(word, "/") {
			return strings.TrimSuffix(word, ".db")
		}
	}
	return filepath.Join("/etc/mail", otherwise)
}
