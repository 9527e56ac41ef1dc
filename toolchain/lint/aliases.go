package lint

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"quorumta/delivery/route/aliases"
	"quorumta/internal/memo"
	"quorumta/internal/textfile"
	"quorumta/policy/table"
)

// checkAliasFile checks the entries of an alias file once.
func (c *tableChecker) checkAliasFile(path string) {
	t := c.files.Aliases(path)
	if t == nil || c.checked[path] {
		return
	}
	c.checked[path] = true
	isAlias := func(key string) bool {
		_, found := t.Find(aliases.NormalizeKey(key))
		return found
	}
	u := c.usage[path]
	type key struct{ usage tableUsage }
	for _, p := range memo.Derive(t.Derived(), key{*u}, func() problems { return aliasProblems(t, u, isAlias) }) {
		c.report(path, p.Line, p.Entry, p.Message, true)
	}
	for _, e := range t.Includes() {
		c.checkIncluded(e.Items, isAlias)
	}
}

// aliasProblems returns the problems in the entries of an alias file, without those in the files that it includes.
func aliasProblems(t *aliases.Table, u *tableUsage, isAlias func(string) bool) (found problems) {
	for key, e := range t.All {
		if problem := cmp.Or(keyProblem(key, aliases.NormalizeKey, u), aliasKeyProblem(key, u)); problem != "" {
			found.add(e.Line, key, problem, true)
		} else if problem := listProblem(e.Items, isAlias); problem != "" {
			found.add(e.Line, key+" "+problem, problem, true)
		}
	}
	return found
}

// aliasKeyProblem explains why no recipient has the key of an alias file, or returns "".
func aliasKeyProblem(key string, u *tableUsage) string {
	switch {
	case u.isOpaque:
		return ""
	case key == "*" || strings.HasPrefix(key, "*@"):
		return "this entry never matches, because * is not a wildcard in an alias file; write @example.com for all addresses of a domain"
	case strings.Contains(key, "*"):
		return "this entry never matches, because * is not a wildcard in an alias file; list each address, or use a lookup with form: patterns"
	case strings.HasPrefix(key, "<") && strings.HasSuffix(key, ">"):
		return "this entry never matches, because the angle brackets count as part of its key; remove them"
	case table.ShapeOf(key) == table.LocalAtShape && !u.isReachable(key):
		return "this entry never matches; write a full address, or the local part without @"
	}
	return lookupKeyProblem(key, u)
}

// listProblem is like itemsProblem for a list that has not been parsed.
func listProblem(list string, isAlias func(string) bool) string {
	if isPlainList(list) {
		return ""
	}
	items, _ := aliases.Parse(list) // the alias file reports an invalid list
	return itemsProblem(list, items, isAlias)
}

// checkIncluded checks the files that a list includes, at any depth.
func (c *tableChecker) checkIncluded(list string, isAlias func(string) bool) {
	if isPlainList(list) {
		return
	}
	items, _ := aliases.Parse(list) // the alias file reports an invalid list
	for _, item := range items {
		if item.Kind != aliases.Include || c.checked[item.Text] {
			continue
		}
		c.checked[item.Text] = true
		text, _ := readIncluded(item.Text) // other checks report the error
		number := 0
		for line := range strings.Lines(text) {
			number++
			line = strings.TrimSpace(line)
			c.checkIncluded(line, isAlias)
			c.report(item.Text, number, line, listProblem(line, isAlias), true)
		}
	}
}

// maxIncludedBytes is the size above which package aliases rejects an included file.
const maxIncludedBytes = 64 << 20

// readIncluded returns the text of an included file, or "" if a router would not read it.
func readIncluded(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || info.Size() > maxIncludedBytes {
		return "", err
	}
	text, err := textfile.Read(path)
	return string(textfile.NormalizeSpaces(text)), err
}

// isPlainList reports whether a list is valid and has no stray word, if that is evident without parsing it. Large
// tables consist of such lists.
func isPlainList(list string) bool {
	hasBareWord := false
	hasName := false
	for item := range strings.SplitSeq(list, ",") {
		item = strings.TrimSpace(item)
		if name, bracketed, found := strings.Cut(item, "<"); found {
			if strings.ContainsAny(name, `@"()[|/:\#>`) || !strings.HasSuffix(bracketed, ">") || !isPlainWord(bracketed[:len(bracketed)-1]) {
				return false
			}
			hasName = true
			continue
		}
		for word := range strings.FieldsSeq(item) {
			isBare := !strings.Contains(word, "@")
			if !isPlainWord(word) || (isBare && word != item) {
				return false
			}
			hasBareWord = hasBareWord || isBare
		}
	}
	// A bare word beside a display name may be part of that name, as in Doe, Jane <jane@example.com>.
	return !hasBareWord || !hasName
}

// isPlainWord reports whether word is a simple name or address in ASCII.
func isPlainWord(word string) bool {
	for i := range len(word) {
		c := word[i]
		isAlphanumeric := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9')
		if !isAlphanumeric && (i == 0 || i == len(word)-1 || strings.IndexByte("@.-_+", c) < 0) {
			return false
		}
	}
	return word != "" && strings.Count(word, "@") <= 1
}

// tableAliasProblem is like itemsProblem for the value of a lookup table, whose syntax nothing else checks.
func tableAliasProblem(value string, isAlias func(string) bool) string {
	if isPlainList(value) || strings.HasPrefix(value, "%1@") || strings.HasPrefix(strings.ToLower(value), "error:") {
		return ""
	}
	items, err := aliases.Parse(value)
	if syntax, ok := errors.AsType[*aliases.SyntaxError](err); ok {
		return "mail for this alias is deferred: " + syntax.Err.Error()
	}
	return itemsProblem(value, items, isAlias)
}

var (
	// lastNameFirst matches a display name with an unquoted comma, and captures the word before that.
	lastNameFirst = regexp.MustCompile(`(?:^|[\s,])(\p{Lu}[\p{L}'-]*\p{Ll}),\s*\p{Lu}[^,<@"]*<`)
	// unbracketedName matches a personal name before an address that lacks angle brackets, and captures its last word.
	unbracketedName = regexp.MustCompile(`(?:^|,)\s*\p{Lu}[\p{L}'-]*\p{Ll},?[ \t]+(\p{Lu}[\p{L}'-]*\p{Ll})[ \t]+[^\s,<"]+@`)
)

// itemsProblem explains why a list, which has been parsed into items, has a recipient that nobody intended. It returns
// "" if there is none. isAlias reports whether the same table defines a name.
func itemsProblem(list string, items []aliases.Item, isAlias func(string) bool) string {
	isStray := func(word string) bool {
		return !isAlias(word) && slices.ContainsFunc(items, func(i aliases.Item) bool { return i.Address.Local == word && i.Address.Domain == "" })
	}
	hasBareWord := false
	for _, item := range items {
		a := item.Address
		if item.Kind != aliases.Address {
			continue
		}
		if problem := typographyProblem(strings.TrimSuffix(a.Local+"@"+a.Domain, "@"), aliases.NormalizeKey); problem != "" {
			return "mail goes to a different address than it seems, because a recipient " + problem
		}
		if a.Domain == "" && strings.Trim(a.Local, "=-–—→&+|~") == "" {
			return fmt.Sprintf("%q becomes a recipient too; write the entry as name: first@example.com, second@example.com", a.Local)
		}
		hasBareWord = hasBareWord || a.Domain == ""
	}
	if !hasBareWord {
		return ""
	}
	if m := lastNameFirst.FindStringSubmatch(list); m != nil && isStray(m[1]) {
		return fmt.Sprintf(`%q becomes a recipient too, because a comma ends an item; quote the name, as in "Doe, Jane" <jane@example.com>`, m[1])
	}
	if m := unbracketedName.FindStringSubmatch(list); m != nil && isStray(m[1]) {
		return fmt.Sprintf(`%q becomes a recipient too; put the address after a name in angle brackets, as in "Jane Doe" <jane@example.com>`, m[1])
	}
	return ""
}
