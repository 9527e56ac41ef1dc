package postfix

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/textfile"
	"quorumta/internal/textutil"
)

// setting is a parameter assignment with its unexpanded value and its location.
type setting struct {
	name, text string
	file       string
	line       int
}

// parameters holds the settings of main.cf, or the -o overrides of a master.cf service.
type parameters struct {
	settings map[string]setting
	// order lists the names in file order, for the report.
	order []string
	// parent supplies the parameters that are not set here.
	parent   *parameters
	hostname string
	// configDir is the directory that contains main.cf.
	configDir string
	// postconf is set for main.cf if postconf has parsed it.
	postconf *postconfOutput
}

// logicalLine is a line joined with its continuation lines.
type logicalLine struct {
	text string
	line int
}

// logicalLines splits text into logical lines, skipping comments and blank lines.
func logicalLines(text string) []logicalLine {
	var lines []logicalLine
	var last []string // the physical lines of the last logical line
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
		lines = append(lines, logicalLine{line: i + 1})
		last = []string{trimmed}
	}
	if len(lines) > 0 {
		lines[len(lines)-1].text = strings.Join(last, " ")
	}
	return lines
}

// readMain parses main.cf, or another file with the same syntax.
func readMain(path, hostname string) (*parameters, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	p := &parameters{settings: map[string]setting{}, hostname: hostname, configDir: filepath.Dir(path)}
	for _, l := range logicalLines(string(text)) {
		name, value, ok := strings.Cut(l.text, "=")
		name = strings.TrimSpace(name)
		if !ok || name == "" || strings.ContainsAny(name, " \t") {
			return nil, fmt.Errorf("%s:%d: cannot parse %q: expected name = value", path, l.line, l.text)
		}
		p.assign(setting{name, strings.TrimSpace(value), path, l.line})
	}
	return p, nil
}

// assign sets a parameter, replacing any earlier assignment.
func (p *parameters) assign(s setting) {
	if _, exists := p.settings[s.name]; !exists {
		p.order = append(p.order, s.name)
	}
	p.settings[s.name] = s
}

// find returns the assignment of a parameter, and false if the parameter has its default value.
func (p *parameters) find(name string) (setting, bool) {
	for ; p != nil; p = p.parent {
		if s, ok := p.settings[name]; ok {
			return s, true
		}
	}
	return setting{name: name}, false
}

// value returns a parameter's value with all references expanded. Keywords are in lowercase.
func (p *parameters) value(name string) string {
	text := ""
	known := false
	if _, set := p.settings[name]; set && p.postconf != nil {
		text, known = p.postconf.expanded[name]
	}
	if !known {
		text = p.expand(p.raw(name), 0)
	}
	if ignoresCase(name) {
		return strings.ToLower(text)
	}
	return text
}

// root returns the parameters of main.cf.
func (p *parameters) root() *parameters {
	for p.parent != nil {
		p = p.parent
	}
	return p
}

// raw returns a parameter's unexpanded value, or its default.
func (p *parameters) raw(name string) string {
	if s, ok := p.find(name); ok {
		return s.text
	}
	// The default of alias_maps includes an NIS table, which Postfix ignores on machines without NIS.
	if parsed := p.root().postconf; parsed != nil && name != "alias_maps" {
		if text, known := parsed.raw[name]; known {
			return text
		}
	}
	switch name {
	case "myhostname":
		return p.hostname
	case "config_directory":
		return p.configDir
	case "mydomain":
		if _, domain, ok := strings.Cut(p.value("myhostname"), "."); ok {
			return domain
		}
		return "localdomain"
	}
	return parameterDefaults[name]
}

// maxDepth limits the nesting of parameter references and restriction classes.
const maxDepth = 100

// expand evaluates $name, ${name?text}, ${name:text} and ${{a} == {b} ? {c} : {d}} in text.
func (p *parameters) expand(text string, depth int) string {
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		if text[i] != '$' || i+1 == len(text) || depth > maxDepth {
			b.WriteByte(text[i])
			continue
		}
		switch next := text[i+1]; {
		case next == '$':
			b.WriteByte('$')
			i++
		case next == '{' || next == '(':
			end := closingBracket(text, i+1)
			if end < 0 {
				b.WriteString(text[i:])
				return b.String()
			}
			b.WriteString(p.expandBraced(strings.TrimSpace(text[i+2:end]), depth+1))
			i = end
		default:
			end := i + 1
			for end < len(text) && textutil.IsWordByte(text[end]) {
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

// closingBracket returns the index of the bracket that matches the one at index open, or -1.
func closingBracket(text string, open int) int {
	closer := map[byte]byte{'{': '}', '(': ')'}[text[open]]
	depth := 0
	for i := open; i < len(text); i++ {
		switch text[i] {
		case text[open]:
			depth++
		case closer:
			depth--
			if depth == 0 {
				return i
			}
		}
	}
	return -1
}

// comparisonPattern matches the relational operator in {a} == {b}, with an optional "level" suffix.
var comparisonPattern = regexp.MustCompile(`^\s*(==|!=|<=|>=|<|>)(?:level\b)?\s*`)

// expandBraced evaluates the text between the braces of ${…}. It is a parameter name or a comparison {a} op {b},
// optionally followed by "?" and the text if that is non-empty or true, and by ":" and the text if not.
func (p *parameters) expandBraced(text string, depth int) string {
	isTrue := false
	rest := ""
	if strings.HasPrefix(text, "{") {
		left, after, ok := cutBraces(text)
		operator := comparisonPattern.FindString(after)
		right, tail, ok2 := cutBraces(strings.TrimPrefix(after, operator))
		if !ok || !ok2 || operator == "" {
			return ""
		}
		isTrue = compareValues(p.expand(left, depth), strings.TrimSuffix(strings.TrimSpace(operator), "level"), p.expand(right, depth))
		rest = strings.TrimSpace(tail)
	} else {
		end := 0
		for end < len(text) && textutil.IsWordByte(text[end]) {
			end++
		}
		value := p.expand(p.raw(text[:end]), depth)
		rest = strings.TrimSpace(text[end:])
		if rest == "" {
			return value
		}
		isTrue = value != ""
	}
	then := ""
	otherwise := ""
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
	if isTrue {
		return p.expand(then, depth)
	}
	return p.expand(otherwise, depth)
}

// cutBraces splits a leading {inner} from text. ok is false if text does not start with balanced braces.
func cutBraces(text string) (inner, rest string, ok bool) {
	if !strings.HasPrefix(text, "{") {
		return "", text, false
	}
	end := closingBracket(text, 0)
	if end < 0 {
		return "", text, false
	}
	return strings.TrimSpace(text[1:end]), text[end+1:], true
}

// compareValues applies a relational operator: numerically if both operands are numbers or levels, and lexically
// otherwise.
func compareValues(left, operator, right string) bool {
	order := strings.Compare(left, right)
	a := parseVersion(left)
	b := parseVersion(right)
	if a != nil && b != nil {
		order = slices.Compare(a, b)
	}
	return map[string]bool{"==": order == 0, "!=": order != 0, "<": order < 0, ">": order > 0, "<=": order <= 0, ">=": order >= 0}[operator]
}

// parseVersion returns the components of a number or a compatibility level such as 3.10, or nil for any other
// text.
func parseVersion(text string) (parts []int) {
	for part := range strings.SplitSeq(text, ".") {
		n, err := strconv.Atoi(part)
		if err != nil {
			return nil
		}
		parts = append(parts, n)
	}
	return parts
}

// splitList splits a Postfix list at commas and white space. Braces protect an item that contains either.
func splitList(text string) []string {
	var list []string
	for i := 0; i < len(text); {
		if strings.IndexByte(", \t\r\n", text[i]) >= 0 {
			i++
			continue
		}
		end := i
		depth := 0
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

// service is an entry of master.cf.
type service struct {
	setting // name is the service name, and text is the command
	kind    string
	options *parameters
	// words holds the arguments of the command.
	words []string
	// chroot is set if the service resolves paths below queue_directory.
	chroot bool
	// processes is the process limit in master.cf, or 0 if the service has none of its own.
	processes int
}

// readMaster parses master.cf. The -o options of each service override the parameters in main.
func readMaster(path string, main *parameters) ([]service, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	var list []service
	for _, l := range logicalLines(string(text)) {
		fields := splitList(strings.ReplaceAll(l.text, ",", "\x00")) // commas are not separators here
		if len(fields) < 8 {
			return nil, fmt.Errorf("%s:%d: a service definition needs at least 8 fields, found %d", path, l.line, len(fields))
		}
		// The fields are name, type, private, unprivileged, chroot, wakeup, process limit, command and arguments.
		// The default for chroot ("-") is yes only at compatibility level 0.
		s := service{
			setting{fields[0], fields[7], path, l.line}, fields[1],
			&parameters{settings: map[string]setting{}, parent: main, hostname: main.hostname, configDir: main.configDir},
			fields[8:], fields[4] == "y" || (fields[4] == "-" && main.value("compatibility_level") == "0"), 0,
		}
		s.processes, _ = strconv.Atoi(fields[6]) // "-" selects default_process_limit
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

// defaultServices returns the services assumed without a master.cf: smtpd on port 25, and pickup.
func defaultServices(main *parameters, path string) []service {
	options := func() *parameters {
		return &parameters{settings: map[string]setting{}, parent: main, hostname: main.hostname, configDir: main.configDir}
	}
	return []service{
		{setting{"smtp", "smtpd", path, 1}, "inet", options(), nil, false, 0}, {setting{"pickup", "pickup", path, 1}, "unix", options(), nil, false, 0},
	}
}

// resolvePath returns path, joined to dir if it is relative.
func resolvePath(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}
