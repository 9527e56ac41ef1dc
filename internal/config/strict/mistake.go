package strict

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Mistake is why a text is not YAML: where, what, and what to do.
type Mistake struct {
	Position
	What, Hint string
}

// FindMistake looks for the cause of the library's error about a text. The library
// names the line in which it gave up, or one in which something around it began,
// and what it would have liked to read; people look for the line that they have
// got wrong.
func FindMistake(text []byte, err error) Mistake {
	if m := yamlAnchor.FindStringSubmatch(err.Error()); m != nil {
		before, _, _ := bytes.Cut(text, []byte("*"+m[1]))
		line := bytes.Count(before, []byte("\n")) + 1
		return Mistake{Position{Line: line, Column: len(before) - bytes.LastIndexByte(before, '\n')}, "*" + m[1] + " is read as a reference to an undefined YAML anchor", quoteIt}
	}
	s := source{lines: strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")}
	what := strings.TrimPrefix(err.Error(), "yaml: ")
	if m := yamlLine.FindStringSubmatch(err.Error()); m != nil {
		named, _ := strconv.Atoi(m[1])
		s.from, what = max(named-2, 0), what[len(m[0])-len("yaml: "):]
	}
	s.at = s.firstBad(err)
	s.from = min(s.from, s.at)
	for _, find := range []func(string) (Mistake, bool){s.tab, s.character, s.escape, s.brackets, s.quotes, s.colon, s.indentation} {
		if m, ok := find(what); ok {
			return m
		}
	}
	return Mistake{Position{Line: s.at + 1, Column: 1}, what, quoteIt}
}

// quoteIt is what helps most.
const quoteIt = `quote any value that contains ": " or starts with one of * & ! % @ [ {`

// The texts of the library's errors: with a line, and those about a reference.
var (
	yamlLine   = regexp.MustCompile(`^yaml: line (\d+): `)
	yamlAnchor = regexp.MustCompile(`^yaml: unknown anchor '(.*)' referenced`)
)

// source is a text that is not YAML. Lines count from 0 here: at is the first with
// which it is not, from is where what is around that began at the latest.
type source struct {
	lines    []string
	from, at int
}

// firstBad is the first line with which the library has the same to say as of the
// whole text: it reads from the beginning, and what is behind the mistake it has
// not seen.
func (s *source) firstBad(whole error) int {
	n := sort.Search(len(s.lines), func(n int) bool {
		var doc yaml.Node
		err := yaml.NewDecoder(strings.NewReader(strings.Join(s.lines[:n+1], "\n") + "\n")).Decode(&doc)
		return err != nil && !errors.Is(err, io.EOF) && err.Error() == whole.Error()
	})
	return min(n, len(s.lines)-1)
}

// found is a mistake in a line, at an index in it.
func found(line, index int, what, hint string) (Mistake, bool) {
	return Mistake{Position{Line: line + 1, Column: index + 1}, what, hint}, true
}

// tab finds one before the text of a line.
func (s *source) tab(string) (Mistake, bool) {
	line := s.lines[s.at]
	if i := strings.IndexByte(line, '\t'); i >= 0 && strings.TrimSpace(line[:i]) == "" {
		return found(s.at, i, "the line is indented with a tab", "use spaces instead")
	}
	return Mistake{}, false
}

// sign is one with which no text may begin.
var sign = regexp.MustCompile("(?:^\\s*|[:\\-,\\[{]\\s+|[\\[{,])([@`%*&])")

// character finds a text that begins with a sign of YAML's own.
func (s *source) character(what string) (Mistake, bool) {
	if !strings.Contains(what, "cannot start any token") && !strings.Contains(what, "alphabetic or numeric") {
		return Mistake{}, false
	}
	m := sign.FindStringSubmatchIndex(s.lines[s.at])
	if m == nil {
		return Mistake{}, false
	}
	return found(s.at, m[2], "a value that starts with "+s.lines[s.at][m[2]:m[3]]+" must be quoted", "write '"+s.lines[s.at][m[2]:m[3]]+"…'")
}

// escape finds a backslash that means nothing between double quotes.
func (s *source) escape(what string) (Mistake, bool) {
	if !strings.Contains(what, "escape") && !strings.Contains(what, "hexdecimal") {
		return Mistake{}, false
	}
	for i, line := 0, s.lines[s.at]; i+1 < len(line); i++ {
		if line[i] != '\\' {
			continue
		}
		if i++; !strings.ContainsRune("0abt\tnvfre \"'/\\N_LP", rune(line[i])) {
			return found(s.at, i-1, `\`+line[i:i+1]+" is not a valid escape sequence in double quotes", `use single quotes, or write \\ for a backslash`)
		}
	}
	return Mistake{}, false
}

// quotes finds a text that goes on behind its quotes, or whose quotes do not end.
func (s *source) quotes(string) (Mistake, bool) {
	for n := s.from; n <= s.at; n++ {
		begin := quoted.FindStringIndex(s.lines[n])
		if begin == nil {
			continue
		}
		open := begin[1] - 1
		end, index := s.closing(n, open)
		if end < 0 {
			return found(n, open, "the closing quote is missing", "")
		}
		rest := strings.TrimSpace(s.lines[end][index+1:])
		switch {
		case rest == "" || strings.HasPrefix(rest, "#") || strings.HasPrefix(rest, ":"):
			n = end
		case end > n:
			return found(n, open, "the closing quote is missing on this line", "")
		default:
			return found(n, index+1, "unexpected text after the closing quote", `enclose the whole value in a kind of quote that it does not contain: '…' or "…"`)
		}
	}
	return Mistake{}, false
}

// quoted is the beginning of a line whose value is in quotes.
var quoted = regexp.MustCompile(`^\s*(?:- +)*(?:[\w.-]+: +)?["']`)

// closing is where a quote ends that begins at an index of a line; -1 for nowhere.
func (s *source) closing(n, open int) (line, index int) {
	quote := s.lines[n][open]
	for i := open + 1; n < len(s.lines); n, i = n+1, 0 {
		for text := s.lines[n]; i < len(text); i++ {
			switch {
			case text[i] == '\\' && quote == '"', text[i] == quote && quote == '\'' && i+1 < len(text) && text[i+1] == quote:
				i++
			case text[i] == quote:
				return n, i
			}
		}
	}
	return -1, 0
}

// value is a line with a key, and the text behind it.
var value = regexp.MustCompile(`^(\s*(?:- +)*)([^\s"'#\[{][^"'#\[{]*?):(?:\s+(.*))?$`)

// colon finds one that is missing, or that is in a text without quotes.
func (s *source) colon(what string) (Mistake, bool) {
	if !strings.Contains(what, "mapping values are not allowed") && !strings.Contains(what, "expected ':'") {
		return Mistake{}, false
	}
	here := value.FindStringSubmatch(s.lines[s.at])
	if here != nil && here[3] != "" && here[3][0] != '"' && here[3][0] != '\'' {
		if i := strings.Index(here[3], ": "); i >= 0 {
			return found(s.at, strings.LastIndex(s.lines[s.at], here[3]), `the unquoted value contains ": ", which YAML reads as another key`, "enclose the value in single quotes")
		}
	}
	before := s.before(s.at)
	if here == nil && strings.Contains(what, "expected ':'") {
		before = s.at
	}
	if before < 0 {
		return Mistake{}, false
	}
	text := strings.TrimLeft(s.lines[before], " -")
	switch has := value.MatchString(s.lines[before]); {
	case has && s.column(s.at) > s.column(before):
		return found(s.at, s.column(s.at)-1, "the line is indented more than the previous key, which already has a value", "align it with the other keys of its section, at column "+strconv.Itoa(s.column(before)))
	case !has && strings.Contains(text, ":\u00A0"):
		return found(before, strings.Index(s.lines[before], ":")+1, "the colon is followed by a non-breaking space", "replace it with a normal space (this often happens with text pasted from a web page)")
	case !has && strings.Contains(text, ":"):
		return found(before, strings.Index(s.lines[before], ":"), "a space is missing after the colon", "write key: value")
	case !has:
		return found(before, len(s.lines[before])-len(text), "a colon is missing", "write key: value")
	}
	return Mistake{}, false
}

// before is the last line before another that has text; -1 for none.
func (s *source) before(n int) int {
	for n--; n >= 0; n-- {
		if text := strings.TrimSpace(s.lines[n]); text != "" && text[0] != '#' {
			break
		}
	}
	return n
}

// column is where the text of a line begins, behind its dashes, from 1.
func (s *source) column(n int) int {
	return len(s.lines[n]) - len(strings.TrimLeft(s.lines[n], " -")) + 1
}

// dash is where a line has the dash of a list, from 1; 0 for none.
func (s *source) dash(n int) int {
	text := strings.TrimLeft(s.lines[n], " ")
	if strings.HasPrefix(text, "- ") || text == "-" {
		return len(s.lines[n]) - len(text) + 1
	}
	return 0
}

// indentation finds a line that begins in another column than those that it would
// belong to.
func (s *source) indentation(what string) (Mistake, bool) {
	if !strings.Contains(what, "expected key") && !strings.Contains(what, "'-' indicator") {
		return Mistake{}, false
	}
	var columns []string
	here, inList := s.column(s.at), false
	if d := s.dash(s.at); d > 0 {
		here = d
	}
	for n, least := s.before(s.at), 1<<30; n >= 0 && least > 1; n = s.before(n) {
		if c := s.column(n); c < least {
			least = c
			columns = append(columns, strconv.Itoa(c))
		}
		if d := s.dash(n); d > 0 && d < least {
			least = d
			inList = inList || d == here
		}
	}
	switch {
	case len(columns) == 0:
		return Mistake{}, false
	case inList && s.dash(s.at) == 0:
		return found(s.at, here-1, `the key is aligned with the "- " of the list above it`, "align it with the other keys of its section, at column "+columns[0])
	}
	return found(s.at, here-1, fmt.Sprintf("the line starts in column %d, which does not match the indentation of any enclosing section", here),
		"align it with the other keys of its section, at column "+strings.Join(columns, " or "))
}
