package sendmail

import (
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// class is a Sendmail class: a set of words, given inline or in files.
type class struct {
	// name is the name for the list of inline words.
	name         string
	words, files []string
}

// classWord matches the members of a class that lists and lookups treat as Sendmail does: names and complete or
// partial IPv4 addresses.
var classWord = lazyregexp.New(`^\w([\w.-]*\w)?$`)

// readClass reads the class that the named macro and its _FILE variant add to, starting with words.
func (c *conversion) readClass(macro, name string, words ...string) class {
	set := class{name: name, words: words}
	for _, call := range c.callsOf(macro) {
		c.report(call, migrate.Converted, "used in the conditions of rules, routers or rewrites")
		for word := range strings.FieldsSeq(c.expandHost(strings.Join(call.Args, " "))) {
			switch {
			case classWord.MatchString(word):
				set.words = append(set.words, strings.ToLower(word))
			case word != "$={VirtHost}" || macro != "RELAY_DOMAIN": // convertPolicy adds the virtual domains
				c.report(call, migrate.Rerouted, "the entry "+word+" is not converted, because it is not a plain name")
			}
		}
	}
	for _, call := range c.callsOf(macro + "_FILE") {
		c.addClassFile(&set, call, call.Arg(0))
	}
	return set
}

// classFile matches the specification of a class file that has one word per line.
var classFile = lazyregexp.New(`^(?:-o\s*)?(/\S+)(?:\s+%(?:s|\[\^\\?#\]))?$`)

// addClassFile adds the file in spec to a class, and reports its unsupported lines. call may be nil.
func (c *conversion) addClassFile(set *class, call *macroCall, spec string) {
	m := classFile.FindStringSubmatch(spec)
	switch {
	case m == nil:
		c.report(call, migrate.Rerouted, "the class is not converted, because "+spec+" is not a plain file")
	case !migrate.FileMayExist(m[1]):
		c.report(call, migrate.Partial, "the file "+m[1]+" does not exist, so it is not used")
	default:
		c.report(call, migrate.Converted, "the file "+m[1]+" is used in the conditions of rules, routers or rewrites")
		set.files = append(set.files, m[1])
		for _, e := range c.readEntries(m[1]) {
			if !classWord.MatchString(e.key) {
				c.reportTableEntry(e, migrate.Rerouted, "the entry is not a plain name, so it may match differently")
			}
		}
	}
}

// isEmpty reports whether the class has no members.
func (set class) isEmpty() bool { return len(set.words)+len(set.files) == 0 }

// inClass returns a condition that the value of the policy variable is a member of set.
func (c *conversion) inClass(set class, variable string) migrate.Expression {
	is := migrate.Never()
	if len(set.words) > 0 {
		is = migrate.Relation(migrate.Member(variable), "in", c.result.AddList(set.name, set.words))
	}
	for _, file := range set.files {
		is = migrate.Or(is, migrate.Relation(migrate.Member(variable), "in", c.result.AddList(baseName(file), migrate.Mapping{}.With("file", file))))
	}
	return is
}

// inClassOrBelow is like inClass, but also matches subdomains of the members, and IP addresses that start with one.
func (c *conversion) inClassOrBelow(set class, variable string) migrate.Expression {
	is := migrate.Never()
	if len(set.words) > 0 {
		pairs := migrate.Mapping{}.With("pairs", strings.Join(set.words, "=yes ")+"=yes").With("find", []string{"domain", "parents"})
		is = migrate.Relation(migrate.Member(variable), "in", c.result.AddLookup(set.name, pairs))
	}
	for _, file := range set.files {
		is = migrate.Or(is, migrate.Relation(migrate.Member(variable),
			"in", c.result.AddFileLookup(file, migrate.Key{Name: "find", Value: []string{"domain", "parents"}})))
	}
	return is
}
