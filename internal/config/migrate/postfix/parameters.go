package postfix

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/system/textfile"
)

// setting is a parameter as a file gives it.
type setting struct {
	name, text string
	file       string
	line       int
}

// parameters are those of main.cf, with those of a service before them.
type parameters struct {
	set map[string]setting
	// order has the names as they stand in the file, for the report.
	order []string
	// above are those that hold where nothing is set here.
	above    *parameters
	hostname string
	// folder is that of main.cf.
	folder string
}

// logical is a line with those that continue it.
type logical struct {
	text string
	line int
}

// logicalLines joins what is continued and leaves comments out.
func logicalLines(text string) []logical {
	var lines []logical
	var last []string // the parts of the last one
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimRight(line, " \t\r")
		trimmed := strings.TrimLeft(line, " \t")
		switch {
		case trimmed == "" || trimmed[0] == '#':
			continue
		case trimmed != line && len(lines) > 0:
			last = append(last, trimmed)
			continue
		case len(lines) > 0:
			lines[len(lines)-1].text = strings.Join(last, " ")
		}
		lines, last = append(lines, logical{line: i + 1}), []string{trimmed}
	}
	if len(lines) > 0 {
		lines[len(lines)-1].text = strings.Join(last, " ")
	}
	return lines
}

// readMain reads main.cf.
func readMain(path, hostname string) (*parameters, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	p := &parameters{set: map[string]setting{}, hostname: hostname, folder: filepath.Dir(path)}
	for _, l := range logicalLines(string(text)) {
		name, value, ok := strings.Cut(l.text, "=")
		if name = strings.TrimSpace(name); !ok || name == "" || strings.ContainsAny(name, " \t") {
			return nil, fmt.Errorf("%s:%d: cannot parse %q: expected name = value", path, l.line, l.text)
		}
		p.assign(setting{name, strings.TrimSpace(value), path, l.line})
	}
	return p, nil
}

// assign sets a parameter; the last one counts.
func (p *parameters) assign(s setting) {
	if _, there := p.set[s.name]; !there {
		p.order = append(p.order, s.name)
	}
	p.set[s.name] = s
}

// find is where a parameter is set; false where its default holds.
func (p *parameters) find(name string) (setting, bool) {
	for ; p != nil; p = p.above {
		if s, ok := p.set[name]; ok {
			return s, true
		}
	}
	return setting{name: name}, false
}

// value is a parameter with the others that it names.
func (p *parameters) value(name string) string { return p.expand(p.raw(name), 0) }

func (p *parameters) raw(name string) string {
	if s, ok := p.find(name); ok {
		return s.text
	}
	switch name {
	case "myhostname":
		return p.hostname
	case "config_directory":
		return p.folder
	case "mydomain":
		if _, domain, ok := strings.Cut(p.value("myhostname"), "."); ok {
			return domain
		}
		return "localdomain"
	}
	return defaults[name]
}

// deepest is how deep parameters may name each other.
const deepest = 100

// expand puts in what $name, ${name?text}, ${name:text} and ${{a} == {b} ? {c} : {d}}
// stand for.
func (p *parameters) expand(text string, depth int) string {
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		if text[i] != '$' || i+1 == len(text) || depth > deepest {
			b.WriteByte(text[i])
			continue
		}
		switch next := text[i+1]; {
		case next == '$':
			b.WriteByte('$')
			i++
		case next == '{' || next == '(':
			end := closing(text, i+1)
			if end < 0 {
				b.WriteString(text[i:])
				return b.String()
			}
			b.WriteString(p.braced(strings.TrimSpace(text[i+2:end]), depth+1))
			i = end
		default:
			end := i + 1
			for end < len(text) && isName(text[end]) {
				end++
			}
			if end == i+1 {
				b.WriteByte('$')
				continue
			}
			b.WriteString(p.expand(p.raw(text[i+1:end]), depth+1))
			i = end - 1
		}
	}
	return b.String()
}

func isName(c byte) bool {
	return c == '_' || c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}

// closing is where the bracket at a position closes, -1 if it does not.
func closing(text string, open int) int {
	shut := map[byte]byte{'{': '}', '(': ')'}[text[open]]
	depth := 0
	for i := open; i < len(text); i++ {
		switch text[i] {
		case text[open]:
			depth++
		case shut:
			if depth--; depth == 0 {
				return i
			}
		}
	}
	return -1
}

// comparison is {a} == {b}, with what follows it.
var comparison = regexp.MustCompile(`^\s*(==|!=|<=|>=|<|>)(?:level\b)?\s*`)

// braced is what stands between the braces of ${…}.
func (p *parameters) braced(text string, depth int) string {
	holds := false
	rest := ""
	if strings.HasPrefix(text, "{") {
		left, after, ok := cutBraces(text)
		operator := comparison.FindString(after)
		right, tail, ok2 := cutBraces(strings.TrimPrefix(after, operator))
		if !ok || !ok2 || operator == "" {
			return ""
		}
		holds = compare(p.expand(left, depth), strings.TrimSuffix(strings.TrimSpace(operator), "level"), p.expand(right, depth))
		rest = strings.TrimSpace(tail)
	} else {
		end := 0
		for end < len(text) && isName(text[end]) {
			end++
		}
		value := p.expand(p.raw(text[:end]), depth)
		rest = strings.TrimSpace(text[end:])
		if rest == "" {
			return value
		}
		holds = value != ""
	}
	then, otherwise := "", ""
	if after, ok := strings.CutPrefix(rest, "?"); ok {
		after = strings.TrimSpace(after)
		if strings.HasPrefix(after, "{") {
			then, after, _ = cutBraces(after)
			_, otherwise, _ = strings.Cut(after, ":")
		} else {
			then = after
		}
	} else {
		otherwise = strings.TrimPrefix(rest, ":")
	}
	if inner, tail, ok := cutBraces(strings.TrimSpace(otherwise)); ok && strings.TrimSpace(tail) == "" {
		otherwise = inner
	}
	if holds {
		return p.expand(then, depth)
	}
	return p.expand(otherwise, depth)
}

// cutBraces takes {inner} off the front of a text.
func cutBraces(text string) (inner, rest string, ok bool) {
	if !strings.HasPrefix(text, "{") {
		return "", text, false
	}
	end := closing(text, 0)
	if end < 0 {
		return "", text, false
	}
	return strings.TrimSpace(text[1:end]), text[end+1:], true
}

func compare(left, operator, right string) bool {
	order := strings.Compare(left, right)
	if a, b := numbers(left), numbers(right); a != nil && b != nil {
		order = slices.Compare(a, b)
	}
	return map[string]bool{"==": order == 0, "!=": order != 0, "<": order < 0, ">": order > 0, "<=": order <= 0, ">=": order >= 0}[operator]
}

// numbers are the parts of a number or a level, as 3.10; nil for other texts.
func numbers(text string) (parts []int) {
	for part := range strings.SplitSeq(text, ".") {
		n, err := strconv.Atoi(part)
		if err != nil {
			return nil
		}
		parts = append(parts, n)
	}
	return parts
}

// words are the members of a list: separated by commas and white space, with braces
// around what has either.
func words(text string) []string {
	var list []string
	for i := 0; i < len(text); {
		if strings.IndexByte(", \t\r\n", text[i]) >= 0 {
			i++
			continue
		}
		end, depth := i, 0
		for ; end < len(text) && (depth > 0 || strings.IndexByte(", \t\r\n", text[end]) < 0); end++ {
			switch text[end] {
			case '{':
				depth++
			case '}':
				depth--
			}
		}
		word := text[i:end]
		if inner, rest, ok := cutBraces(word); ok && rest == "" {
			word = inner
		}
		list = append(list, word)
		i = end
	}
	return list
}

// service is a line of master.cf.
type service struct {
	setting // its name is the service's, its text the command
	kind    string
	options *parameters
	// words are the arguments of the command.
	words []string
	// chroot: its paths are below queue_directory.
	chroot bool
}

// readMaster reads master.cf.
func readMaster(path string, main *parameters) ([]service, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	var list []service
	for _, l := range logicalLines(string(text)) {
		fields := words(strings.ReplaceAll(l.text, ",", "\x00")) // commas do not separate here
		if len(fields) < 8 {
			return nil, fmt.Errorf("%s:%d: a service definition needs at least 8 fields, found %d", path, l.line, len(fields))
		}
		s := service{setting{fields[0], fields[7], path, l.line}, fields[1], &parameters{set: map[string]setting{}, above: main, hostname: main.hostname, folder: main.folder}, fields[8:], fields[4] == "y" || fields[4] == "-" && main.value("compatibility_level") == "0"}
		for i := 8; i < len(fields); i++ {
			option, ok := strings.CutPrefix(fields[i], "-o")
			if ok && option == "" && i+1 < len(fields) {
				i++
				option = fields[i]
			}
			name, value, isSet := strings.Cut(strings.ReplaceAll(option, "\x00", ","), "=")
			if ok && isSet {
				s.options.assign(setting{strings.TrimSpace(name), strings.TrimSpace(value), path, l.line})
			}
		}
		list = append(list, s)
	}
	return list, nil
}

// standing is the master.cf where none is given: mail by SMTP at port 25, and from programs.
func standing(main *parameters, path string) []service {
	options := func() *parameters {
		return &parameters{set: map[string]setting{}, above: main, hostname: main.hostname, folder: main.folder}
	}
	return []service{{setting{"smtp", "smtpd", path, 1}, "inet", options(), nil, false}, {setting{"pickup", "pickup", path, 1}, "unix", options(), nil, false}}
}

// beside is a file's path; a relative one is in the folder.
func beside(folder, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(folder, path)
}
