package exim

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textutil"
	"quorumta/migrate"
)

// listType is the type of the items in an Exim list.
type listType int

const (
	domainList listType = iota
	localPartListType
	addressList
	hostList
)

// listKeywords maps each list type to the keyword that defines a named list of that type.
var listKeywords = map[listType]string{domainList: "domainlist", localPartListType: "localpartlist", addressList: "addresslist", hostList: "hostlist"}

// cutSeparator removes a separator override such as "<;" from the start of a list, and returns the separator
// and the rest. The default separator is a colon.
func cutSeparator(t expansionText) (byte, expansionText) {
	if len(t) == 0 || t[0].Kind != nodeLiteral {
		return ':', t
	}
	rest := strings.TrimLeft(t[0].Text, " ")
	if len(rest) < 2 || rest[0] != '<' || strings.IndexByte("!+*@^", rest[1]) >= 0 || textutil.IsWordByte(rest[1]) {
		return ':', t
	}
	first := expansionNode{Kind: nodeLiteral, Text: strings.TrimLeft(rest[2:], " ")}
	if first.Text == "" {
		return rest[1], t[1:]
	}
	return rest[1], append(expansionText{first}, t[1:]...)
}

// splitList splits a constant Exim list into its non-empty items. A doubled separator is a literal character.
func splitList(s string, separator byte) []string {
	const own = "\x00"
	var list []string
	for part := range strings.SplitSeq(strings.ReplaceAll(s, string([]byte{separator, separator}), own), string(separator)) {
		part = strings.TrimSpace(strings.ReplaceAll(part, own, string(separator)))
		if part != "" {
			list = append(list, part)
		}
	}
	return list
}

// splitItems splits a parsed Exim list into its items, which may contain expansions, and also returns the
// separator.
func splitItems(t expansionText) (list []expansionText, separator byte) {
	const own = "\x00"
	separator, t = cutSeparator(t)
	current := expansionText{}
	end := func() {
		if len(current) > 0 {
			list = append(list, current)
		}
		current = nil
	}
	for _, n := range t {
		if n.Kind != nodeLiteral {
			current = append(current, n)
			continue
		}
		parts := strings.Split(strings.ReplaceAll(n.Text, string([]byte{separator, separator}), own), string(separator))
		for i, part := range parts {
			if i > 0 {
				end()
			}
			part = strings.ReplaceAll(part, own, string(separator))
			if strings.TrimSpace(part) != "" {
				current = append(current, expansionNode{Kind: nodeLiteral, Text: strings.TrimSpace(part)})
			}
		}
	}
	end()
	return list, separator
}

// matchList returns a condition that subject is in the list t. The first matching item decides. If the last
// item is negated, anything that matches no item is in the list.
func (s scope) matchList(itemType listType, subject migrate.Expression, t expansionText) (migrate.Expression, error) {
	return s.matchListAs(itemType, subject, t, "")
}

// matchListAs is like matchList, but stores the constant items under name, if it is not empty.
func (s scope) matchListAs(itemType listType, subject migrate.Expression, t expansionText, name string) (migrate.Expression, error) {
	t = s.inlineEnvironment(t)
	if slices.ContainsFunc(t, func(n expansionNode) bool { return n.Kind == nodeIf }) {
		if e, err := s.compile(t); err == nil { // Exim expands a list before it splits it
			if text, isConstant := e.Constant(); isConstant {
				t = literalText(text)
			}
		}
	}
	list, separator := splitItems(t)
	null := migrate.Never()
	if _, rest := cutSeparator(t); itemType == addressList && len(rest) > 0 && emptyItem(separator).MatchString(rest[0].Text) {
		null = migrate.Relation(subject, "==", migrate.Text("")) // an empty item matches the null sender
	}
	condition, err := s.matchItems(itemType, subject, s.inlineFiles(itemType, list), separator, name)
	return migrate.Or(null, condition), err
}

// emptyItem returns a pattern that matches a list with an empty item.
func emptyItem(separator byte) *regexp.Regexp {
	quoted := regexp.QuoteMeta(string(separator))
	return regexp.MustCompile(`(^\s*|` + quoted + `\s+)` + quoted)
}

// literalText returns an expansion that consists of text.
func literalText(text string) expansionText {
	return expansionText{{Kind: nodeLiteral, Text: text}}
}

// inlineFiles replaces each file in a list with its items, if it has patterns, exclusions or other items that
// nets and lists do not support.
func (s scope) inlineFiles(itemType listType, list []expansionText) (all []expansionText) {
	for _, m := range list {
		text, _ := constantText(m)
		path, negated := strings.CutPrefix(text, "!")
		path = strings.TrimSpace(path)
		if strings.HasPrefix(path, "/") {
			if items, plain := readListFile(itemType, path); !plain {
				for _, item := range items {
					if bare, itemNegated := strings.CutPrefix(item, "!"); negated {
						// Negating a file inverts each of its items.
						item = map[bool]string{true: bare, false: "!" + bare}[itemNegated]
					}
					all = append(all, literalText(item))
				}
				s.result.AddEntry(migrate.ReportEntry{
					File: path, Option: "list",
					Outcome: migrate.Partial, Reason: "the file has patterns or exclusions, so its items are copied into the conditions that use it; later changes to it have no effect",
				})
				continue
			}
		}
		all = append(all, m)
	}
	return all
}

// matchItems returns a condition that subject is in a list with the given items.
func (s scope) matchItems(itemType listType, subject migrate.Expression, list []expansionText, separator byte, name string) (migrate.Expression, error) {
	condition := migrate.Never()
	var constants []string
	flush := func() {
		if len(constants) > 0 {
			condition = migrate.Or(s.matchConstants(itemType, subject, constants, name), condition)
		}
		constants = nil
	}
	for i, m := range slices.Backward(list) {

		negated := false
		if m[0].Kind == nodeLiteral {
			if bare, ok := strings.CutPrefix(m[0].Text, "!"); ok {
				negated = true
				m = m[1:]
				if strings.TrimSpace(bare) != "" || len(m) == 0 {
					m = append(literalText(strings.TrimSpace(bare)), m...)
				}
			}
		}
		if fixed, ok := s.staticItem(itemType, m, separator, name != ""); ok && !negated {
			if fixed == "" {
				continue // the item expands to nothing
			}
			constants = append([]string{fixed}, constants...)
			continue
		}
		flush()
		matches, err := s.matchItem(itemType, subject, m)
		if err != nil {
			return matches, err
		}
		switch {
		case !negated:
			condition = migrate.Or(matches, condition)
		case i == len(list)-1:
			condition = migrate.Not(matches)
		default:
			condition = migrate.And(migrate.Not(matches), condition)
		}
		if text, _ := constantText(m); itemType == hostList && needsName.MatchString(text) { // without a name, Exim abandons the list
			condition = migrate.And(migrate.Relation(migrate.Member("client.name"), "!=", migrate.Text("")), condition)
		}
	}
	flush()
	return condition, nil
}

// needsName matches the items of a host list that are compared with the client's host name.
var needsName = lazyregexp.New(`^(\*.|\^|(partial\S*|lsearch\S*|n?wildlsearch|dbm|cdb)\s*;)`)

// staticItem returns the text of a list item that can be stored in lists or nets: a plain literal, or a template that
// depends only on environment variables. named is true for an item of a named list. The second result is false if the
// item cannot be stored.
func (s scope) staticItem(itemType listType, m expansionText, separator byte, named bool) (string, bool) {
	e, err := s.compile(m)
	if err != nil {
		return "", false
	}
	e, separator = unwrapSpaceSeparated(e, separator)
	if !named && separator != ' ' && envVariable.MatchString(e.Text) {
		return "", false // it is a single value, compared directly
	}
	if text, ok := e.Constant(); ok {
		if text == "" {
			return "", true
		}
		// These are Exim's files, lookups, named lists, regular expressions and @ items, which need their own conditions.
		hasSpecialSyntax := strings.HasPrefix(text, "/") || (strings.ContainsAny(text, "+^@;") && itemType != addressList) || text == "*" ||
			strings.HasPrefix(text, "+") || strings.HasPrefix(text, "^") || strings.Contains(text, ";") ||
			text == "@" || strings.HasPrefix(text, "@[") || strings.HasPrefix(text, "@@")
		if (strings.Contains(text, "*") && (itemType != domainList || !plainItems[domainList].MatchString(text))) ||
			(itemType == hostList && !isNet(text)) || (itemType == addressList && !oneAddress.MatchString(text)) {
			return "", false
		}
		return maskNet(text), !hasSpecialSyntax
	}
	if name := strings.TrimPrefix(e.Text, "env."); envVariable.MatchString(e.Text) && os.Getenv(name) == "" {
		return "${env." + name + ":-}", true // as in Exim, the variable need not be set
	}
	return e.Template(), isStatic(e)
}

var (
	// envVariable matches an expression that is a single environment variable.
	envVariable = lazyregexp.New(`^env\.\w+$`)
	// envReference matches a reference to an environment variable in a template.
	envReference = lazyregexp.New(`\$\{env\.\w+\}`)
	// oneAddress matches an address without wildcards.
	oneAddress = lazyregexp.New(`^[^*@+^][^*@]*@[^*@]+$`)
)

// isNet reports whether text is an IP address or a CIDR prefix.
func isNet(text string) bool {
	if _, err := netip.ParseAddr(text); err == nil {
		return true
	}
	_, err := netip.ParsePrefix(text)
	return err == nil
}

// maskNet clears the host bits if text is a CIDR prefix. Exim ignores them, but nets rejects them.
func maskNet(text string) string {
	if net, err := netip.ParsePrefix(text); err == nil {
		return net.Masked().String()
	}
	return text
}

// matchConstants returns a condition that subject is one of the static items in list, adding an entry to nets
// or lists if needed.
func (s scope) matchConstants(itemType listType, subject migrate.Expression, list []string, name string) migrate.Expression {
	var value any = list
	if joined := strings.Join(list, " "); strings.Contains(joined, "${") {
		value = joined
	}
	if itemType == hostList {
		if name == "" {
			name = "hosts"
		}
		return migrate.Relation(typedValue(subject), "in", s.result.AddNet(name, value))
	}
	if name == "" && len(list) == 1 && !strings.ContainsAny(list[0], "*$") {
		return migrate.Relation(subject, "==", migrate.Text(list[0]))
	}
	if name == "" {
		name = map[listType]string{domainList: "domains", localPartListType: "local_parts", addressList: "addresses"}[itemType]
	}
	return migrate.Relation(subject, "in", s.result.AddList(name, value))
}

// matchItem returns a condition that subject matches the single list item m.
func (s scope) matchItem(itemType listType, subject migrate.Expression, m expansionText) (migrate.Expression, error) {
	if lookupType := queryPrefix.FindStringSubmatch(m[0].Text); lookupType != nil {
		q, err := s.addQueryLookup(lookupType[1], append(expansionText{{Kind: nodeLiteral, Text: m[0].Text[len(lookupType[0]):]}}, m[1:]...))
		if err != nil {
			return q.key, err
		}
		s.recordLookupData(itemType, subject, func(otherwise migrate.Expression) migrate.Expression { return q.table.Call("get", q.key, otherwise) })
		return hasExactKey(q.table, q.key), nil
	}
	e, err := s.compile(m)
	if err != nil {
		return e, err
	}
	text, isConstant := e.Constant()
	if !isConstant && itemType != hostList && m[len(m)-1].Name == "lookup" { // the lookup returns a list
		words := e.Call("lowerAscii").Call("replaceMatches", migrate.Text(`[\s,:]+`), migrate.Text(" ")).Call("split", migrate.Text(" "))
		return migrate.And(migrate.Relation(subject, "!=", migrate.Text("")), migrate.Relation(subject, "in", words)), nil
	}
	if !isConstant && ((m[0].Kind == nodeLiteral && strings.ContainsAny(m[0].Text, "*^;/+")) ||
		slices.ContainsFunc(m, func(n expansionNode) bool { return n.Kind > nodeOperator && n.Name != "env" })) {
		return e, errors.New("the list item cannot be converted because it depends on the message")
	}
	if !isConstant {
		return migrate.Relation(subject, "==", e), nil
	}
	return s.matchText(itemType, subject, text)
}

// matchText returns a condition that subject matches a constant list item.
func (s scope) matchText(itemType listType, subject migrate.Expression, text string) (migrate.Expression, error) {
	kind, path, isTable := strings.Cut(text, ";")
	if strings.HasPrefix(text, "/") { // a file of list items
		kind = "file"
		path = text
		isTable = true
	}
	switch {
	case text == "*" && subject.Text == "sender.address": // only an empty item or a regular expression matches the null sender
		return migrate.Relation(subject, "!=", migrate.Text("")), nil
	case text == "*":
		return migrate.Always(), nil
	case text == "" && itemType == addressList:
		return migrate.Relation(subject, "==", migrate.Text("")), nil
	case text == "":
		return migrate.Never(), nil
	case itemType == hostList && isNet(text):
		return migrate.Relation(typedValue(subject), "in", s.result.AddNet("hosts", []string{maskNet(text)})), nil
	case strings.HasPrefix(text, "+"):
		return s.matchNamedList(itemType, subject, text[1:])
	case strings.HasPrefix(text, "^"):
		pattern, err := goPattern("(?i)" + text)
		return patternSubject(subject).Call("matches", migrate.Text(pattern)), err
	case isTable && (!strings.Contains(kind, "@") || strings.HasSuffix(kind, "*@")):
		return s.inTable(itemType, subject, strings.TrimSpace(kind), strings.TrimSpace(path))
	case strings.HasPrefix(text, "@mx_") || strings.HasPrefix(text, "@@"):
		return subject, fmt.Errorf("the list item %s cannot be converted", text)
	case text == "@" && itemType == domainList:
		return migrate.Relation(subject, "==", s.hostnameOption("primary_hostname")), nil
	case itemType == addressList && strings.HasSuffix(subject.Text, ".address"):
		return s.matchAddress(strings.TrimSuffix(subject.Text, ".address"), text)
	case itemType == hostList && (text == "@" || text == "@[]" || text == "localhost"):
		if text != "localhost" {
			s.addCaveat(migrate.Partial, text+" matches only the loopback addresses; add the machine's other addresses to nets")
		}
		return migrate.Relation(typedValue(subject), "in", s.result.AddNet("machine", []string{"127.0.0.1", "::1"})), nil
	case itemType == domainList || itemType == localPartListType:
		if suffix, wildcard := strings.CutPrefix(text, "*"); wildcard {
			return lowercaseExpr(subject).Call("endsWith", lowercaseExpr(migrate.Text(suffix))), nil
		}
		return migrate.Relation(subject, "==", migrate.Text(text)), nil
	case itemType == hostList:
		if suffix, wildcard := strings.CutPrefix(text, "*"); wildcard {
			return migrate.Member("client.name").Call("endsWith", lowercaseExpr(migrate.Text(suffix))), nil
		}
		s.addCaveat(migrate.Stricter, text+" matches only clients with that verified reverse DNS name, whereas Exim looks up its addresses")
		return migrate.Relation(migrate.Member("client.name"), "==", migrate.Text(text)), nil
	}
	return subject, fmt.Errorf("the list item %s cannot be converted", text)
}

// matchAddress returns a condition that the address variable matches a pattern such as "ann@corp.example",
// "*-list@*.example" or a bare domain.
func (s scope) matchAddress(variable, pattern string) (migrate.Expression, error) {
	local, domain, whole := strings.Cut(pattern, "@")
	if !whole {
		local = "*"
		domain = pattern
	}
	condition := migrate.Relation(migrate.Member(variable+".local"), "==", migrate.Text(local))
	if suffix, wildcard := strings.CutPrefix(local, "*"); wildcard && suffix != "" {
		condition = lowercaseExpr(migrate.Member(variable+".local")).Call("endsWith", lowercaseExpr(migrate.Text(suffix)))
	} else if wildcard {
		condition = migrate.Always()
	}
	domain, negated := strings.CutPrefix(domain, "!")
	at, err := s.matchText(domainList, migrate.Member(variable+".domain"), domain)
	if negated {
		at = migrate.Not(at)
	}
	if condition.IsAlways() && (negated || !plainItems[domainList].MatchString(domain)) { // the null sender has no domain to match
		condition = migrate.Relation(migrate.Member(variable+".address"), "!=", migrate.Text(""))
	}
	return migrate.And(condition, at), err
}

// patternSubject returns the string that a regular expression is matched against: the client's host name for
// client.ip, and otherwise subject itself.
func patternSubject(subject migrate.Expression) migrate.Expression {
	if subject.Text == "client.ip" {
		return migrate.Member("client.name")
	}
	return subject
}

// inTable returns a condition that subject is a key in the file at path, which is searched with the Exim lookup type
// lookupType. The type "file" means a plain file of list items. It adds the file to nets, lists or lookups.
func (s scope) inTable(itemType listType, subject migrate.Expression, lookupType, path string) (migrate.Expression, error) {
	if (itemType == hostList && (lookupType == "net-lsearch" || lookupType == "file")) || lookupType == "net-iplsearch" {
		if err := s.checkKeys(lookupType, path); err != nil {
			return subject, err
		}
		return migrate.Relation(migrate.Member("client.ip"), "in", s.result.AddNet("hosts", migrate.Mapping{}.With("file", path))), nil
	}
	if strings.HasPrefix(lookupType, "dsearch") {
		return s.inDirectory(path, subject), nil
	}
	subject = patternSubject(subject)
	if lookupType != "file" {
		s.recordLookupData(itemType, subject, func(otherwise migrate.Expression) migrate.Expression {
			table, method, err := s.addFileLookup(lookupType, path, subject)
			if err != nil { // the same error is returned below
				return otherwise
			}
			return table.Call(method, subject, otherwise)
		})
	}
	if itemType == addressList && lookupType == "file" {
		name := strings.TrimSuffix(path[strings.LastIndexByte(path, '/')+1:], ".txt")
		return migrate.Relation(typedValue(subject),
			"in", s.result.AddLookup(name, migrate.Mapping{}.With("file", path).With("find", []string{"address", "@domain", "domain", ".parents"}))), nil
	}
	if lookupType == "file" {
		return migrate.Relation(subject,
			"in", s.result.AddList(strings.TrimSuffix(path[strings.LastIndexByte(path, '/')+1:], ".txt"), migrate.Mapping{}.With("file", path))), nil
	}
	table, method, err := s.addFileLookup(lookupType, path, subject)
	if err != nil {
		return table, err
	}
	if method == "get" {
		return hasExactKey(table, subject), nil
	}
	return migrate.Relation(typedValue(subject), "in", table), nil
}

// recordLookupData records a lookup of the recipient's domain or local part, so that its result is available
// as $domain_data or $local_part_data.
func (s scope) recordLookupData(itemType listType, subject migrate.Expression, text func(otherwise migrate.Expression) migrate.Expression) {
	name := map[string]string{"rcpt.domain": "domain_data", "rcpt.local": "local_part_data"}[subject.Text]
	if name == "" || itemType > localPartListType || s.lookupData == nil {
		return
	}
	later := s.lookupData[name] // lists are converted last item first
	s.lookupData[name] = func() migrate.Expression {
		if later == nil {
			return text(subject)
		}
		return text(later())
	}
}

// matchNamedList returns a condition that subject is in the named list, as referenced by "+name".
func (s scope) matchNamedList(itemType listType, subject migrate.Expression, name string) (migrate.Expression, error) {
	for _, l := range s.file.Lists {
		if l.Name != name || !strings.HasPrefix(l.Text, listKeywords[itemType]) {
			continue
		}
		t, err := parseExpansion(l.Value)
		if err != nil {
			return migrate.Expression{}, err
		}
		s.depth++
		if s.depth > maxDepth {
			err = fmt.Errorf("%s %s refers to itself", listKeywords[itemType], name)
		}
		defer func() { s.depth-- }()
		condition := migrate.Never()
		if err == nil {
			condition, err = s.matchListAs(itemType, subject, t, name)
		}
		if err != nil {
			s.report(l, migrate.Omitted, err.Error())
		}
		s.reportConverted(l, "converted to an entry in nets or lists, or inlined in the conditions that use it")
		return condition, err
	}
	return migrate.Expression{}, fmt.Errorf("%s %s is not defined", listKeywords[itemType], name)
}
