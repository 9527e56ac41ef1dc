package postfix

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// headerCheck is one entry of a header_checks table.
type headerCheck struct {
	pattern
	// enclosing holds the patterns of the "if" lines around the entry.
	enclosing []pattern
	// header is the lowercase start of the names of the headers that the pattern can match, or "" for any.
	header string
	action string
	source migrate.ReportEntry
}

// leadingName matches a pattern that starts with part of a header name, and captures that part.
var leadingName = lazyregexp.New(`^(?:\(\?i\))?\^(?:\\s\*)?\(?([\w-]+:?)(?:[^?*{]|$)`)

// nameMatchedBy returns the value of headerCheck.header for a pattern.
func nameMatchedBy(p pattern) string {
	m := leadingName.FindStringSubmatch(p.expr)
	if m == nil || p.negated {
		return ""
	}
	depth := -strings.Count(strings.TrimPrefix(m[0], "(?i)"), "(") // a group around the name may have alternatives too
	for i := 0; i < len(p.expr); i++ {
		switch c := p.expr[i]; {
		case c == '\\':
			i++
		case c == '(':
			depth++
		case c == ')':
			depth--
		case c == '|' && depth <= 0:
			return ""
		}
	}
	return strings.ToLower(m[1])
}

// mayMatch reports whether the entry can apply to a header whose lowercase name starts with prefix.
func (h headerCheck) mayMatch(prefix string) bool {
	return strings.HasPrefix(h.header, prefix) || strings.HasPrefix(prefix, h.header)
}

// editsHeader reports whether the entry's action changes the header.
func (h headerCheck) editsHeader() bool { return editActions[h.action] != "" }

// endsMessage reports whether no header is delivered after the entry has matched.
func (h headerCheck) endsMessage() bool { return h.action == "REJECT" || h.action == "DISCARD" }

// testsFileNames reports whether the entry seems to be about the names of attachments.
func (h headerCheck) testsFileNames() bool {
	return strings.Contains(strings.ToLower(h.expr), "name") && !h.negated && !h.skipsMIME()
}

// patterns returns the entry's own pattern, followed by those that enclose it.
func (h headerCheck) patterns() []pattern { return append([]pattern{h.pattern}, h.enclosing...) }

// matchesField reports whether the entry applies to a header.
func (h headerCheck) matchesField(field string) bool { return h.matcher()(field) }

// matcher returns matchesField with its patterns compiled once.
func (h headerCheck) matcher() func(field string) bool {
	patterns := h.patterns()
	compiled := make([]*regexp.Regexp, len(patterns))
	for i, p := range patterns {
		compiled[i] = regexp.MustCompile("(?s)" + p.expr)
	}
	return func(field string) bool {
		for i, p := range patterns {
			if compiled[i].MatchString(field) == p.negated {
				return false
			}
		}
		return true
	}
}

// mimeHeaders lists the headers that Postfix looks up in mime_header_checks or smtp_mime_header_checks, even if they
// are in the main header.
var mimeHeaders = []string{"mime-version:", "content-type:", "content-transfer-encoding:", "content-disposition:", "content-id:", "content-description:"}

// notMIME returns the condition that a header is not in mimeHeaders.
func notMIME() pattern {
	return pattern{expr: "(?i)^(" + strings.Join(mimeHeaders, "|") + ")", negated: true}
}

// exceptMIME returns the entries, restricted to the headers that are not in mimeHeaders.
func exceptMIME(rows []headerCheck) []headerCheck {
	for i, h := range rows {
		if slices.ContainsFunc(mimeHeaders, h.mayMatch) {
			rows[i].enclosing = append(slices.Clip(h.enclosing), notMIME())
		}
	}
	return rows
}

// skipsMIME reports whether exceptMIME has restricted the entry.
func (h headerCheck) skipsMIME() bool { return slices.Contains(h.enclosing, notMIME()) }

// editActions maps the actions that change a header to values of header_edits[].do.
var editActions = map[string]string{"IGNORE": "remove", "STRIP": "remove", "REPLACE": "replace", "PREPEND": "prepend"}

// loadHeaderChecks returns the entries of the tables in a parameter such as header_checks. The entries are
// copied into rules, because a lookup cannot express them.
func (c *conversion) loadHeaderChecks(p *parameters, name string) []headerCheck {
	s, _ := p.find(name)
	var list []headerCheck
	for _, spec := range splitList(p.value(name)) {
		kind, path, _ := strings.Cut(spec, ":")
		switch inline := strings.HasPrefix(strings.TrimSpace(path), "{"); {
		case kind != "regexp" && kind != "pcre":
			c.report(p, name, migrate.MorePermissive, spec+" is not a regexp or pcre table"+migrate.OmittedAndAcceptedSuffix)
		case inline:
			list = append(list, c.parseHeaderChecks(kind, s.file, c.patternLines(path, s.line))...)
		case !migrate.FileMayExist(c.resolveQueuePath(path)):
			c.report(p, name, migrate.MorePermissive, path+" does not exist"+migrate.OmittedAndAcceptedSuffix)
		default:
			list = append(list, c.parseHeaderChecks(kind, c.resolveQueuePath(path), c.patternLines(path, 0))...)
		}
	}
	c.report(p, name, migrate.Converted, "the table entries are copied into rules, so later changes to the table have no effect")
	return list
}

// parseHeaderChecks parses the entries of one table and reports those that cannot be converted.
func (c *conversion) parseHeaderChecks(kind, file string, rows []logicalLine) (checks []headerCheck) {
	var enclosing []pattern
	for _, row := range rows {
		if condition, ok := strings.CutPrefix(row.text, "if "); ok {
			p, err := parsePattern(kind, condition+" DUNNO")
			if err != nil || p.flags != "" {
				// The zero pattern marks an "if" that cannot be converted, and with it the entries inside.
				p = pattern{}
			}
			enclosing = append(enclosing, p)
			continue
		}
		if row.text == "endif" {
			enclosing = enclosing[:max(len(enclosing)-1, 0)]
			continue
		}
		p, err := parsePattern(kind, row.text)
		check := headerCheck{
			source:    migrate.ReportEntry{File: file, Line: row.line, Option: row.text, Outcome: migrate.MorePermissive},
			enclosing: slices.Clone(enclosing), header: nameMatchedBy(p),
		}
		check.action, p.text = splitEntry(p.text)
		check.action = strings.ToUpper(check.action)
		check.pattern = p
		switch {
		case err == nil && !slices.Contains(enclosing, pattern{}) && (p.flags == "" || p.flags == "m"):
			checks = append(checks, check)
		case check.editsHeader():
			c.reportCheck(check, migrate.Changed, unconvertiblePattern+", so the header is not changed")
		default:
			c.reportCheck(check, migrate.MorePermissive, unconvertiblePattern+migrate.OmittedAndAcceptedSuffix)
		}
	}
	return checks
}

// unconvertiblePattern starts the explanation for an entry that is omitted.
const unconvertiblePattern = "this entry, or one that it depends on, has a pattern that cannot be converted"

// reportCheck reports an entry of a header_checks table.
func (c *conversion) reportCheck(h headerCheck, outcome migrate.Outcome, reason string) {
	h.source.Outcome = outcome
	h.source.Reason = reason
	c.result.AddEntry(h.source)
}

// matches returns a condition that the header field matches the entry's patterns, and none of the earlier entries.
func (h headerCheck) matches(field migrate.Expression, earlier []headerCheck) migrate.Expression {
	is := migrate.Always()
	for _, p := range h.patterns() {
		one := field.Call("matches", migrate.Text(p.expr))
		if p.negated {
			one = migrate.Not(one)
		}
		is = migrate.And(is, one)
	}
	for _, e := range earlier {
		is = migrate.And(is, migrate.Not(e.matches(field, nil)))
	}
	return is
}

// editPatterns returns the value of header_edits[].match for the entry.
func (h headerCheck) editPatterns() (list []string) {
	for _, p := range h.patterns() {
		expr, ignoresCase := strings.CutPrefix(p.expr, "(?i)")
		if !ignoresCase {
			expr = "(?-i)" + expr
		}
		if p.flags == "m" {
			expr = "(?m)" + expr
		}
		expr = "/" + expr + "/"
		if p.negated {
			expr = "!" + expr
		}
		list = append(list, expr)
	}
	return list
}

// headerStart matches the start of a text that is a header, or that may become one.
var headerStart = lazyregexp.New(`^([!-9;-~]+[ \t]*:|[^:]*\$\d)`)

// editText returns the value of header_edits[].text for the entry, and false if Postfix ignores the entry.
func (h headerCheck) editText() (text string, valid bool) {
	if editActions[h.action] == "remove" {
		return "", true
	}
	groups := regexp.MustCompile(h.expr).NumSubexp()
	text = h.text
	valid = true
	for _, m := range groupReference.FindAllStringSubmatch(strings.ReplaceAll(text, "$$", ""), -1) {
		n, _ := strconv.Atoi(m[1] + m[2] + m[3])
		valid = valid && !h.negated && n >= 1 && n <= groups
	}
	// Write every form of group reference as $N.
	text = groupReference.ReplaceAllString(text, "$$$1$2$3")
	return text, valid && headerStart.MatchString(text) && !strings.Contains(text, "${")
}

// addHeaderEdits converts the entries of a table that change headers. keys holds their condition or transports. An
// entry with another action is kept if it prevents a later one from matching.
func (c *conversion) addHeaderEdits(rows []headerCheck, keys migrate.Mapping) {
	for i, h := range rows {
		preemptsEdit := slices.ContainsFunc(rows[i+1:], func(later headerCheck) bool { return later.editsHeader() && later.mayMatch(h.header) })
		if !h.editsHeader() && (!preemptsEdit || h.endsMessage()) {
			continue
		}
		name := "header " + strconv.Itoa(len(c.result.Edits)+1)
		row := append(migrate.Mapping{}.With("name", name), keys...).With("match", h.editPatterns())
		if text, valid := h.editText(); !h.editsHeader() {
			row = row.With("do", "keep")
		} else if valid {
			row = row.With("do", editActions[h.action]).With("text", text)
			c.reportCheck(h, migrate.Converted, "converted to the entry "+strconv.Quote(name)+" of header_edits")
		} else {
			c.reportCheck(h, migrate.Changed, "the text is not a header, or refers to a group that the pattern lacks, so the header is not changed")
			continue
		}
		c.result.Edits = append(c.result.Edits, row)
		if h.editsHeader() && c.expectsPostfixHeader(h) {
			c.reportCheck(h, migrate.Changed, "the pattern expects the Received header of Postfix; adapt the entry "+strconv.Quote(name)+" of header_edits")
		}
	}
}
