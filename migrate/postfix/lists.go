package postfix

import (
	"slices"
	"strings"

	"quorumta/migrate"
)

// listRun is a run of consecutive items in a domain or network list that are all negated or all positive.
type listRun struct {
	// negated is set if the items are exceptions to the later ones.
	negated bool
	texts   []string
	files   []string
	// tables lists the lookup tables whose keys are members.
	tables []string
}

// parseLists parses a domain or network list. It groups consecutive items into runs that are all negated or all not.
// The first run that matches determines the result.
func (c *sourceReader) parseLists(value string) ([]listRun, error) {
	var runs []listRun
	for _, word := range c.inlineListFiles(splitList(value), 0) {
		bare, negated := strings.CutPrefix(word, "!")
		if len(runs) == 0 || runs[len(runs)-1].negated != negated {
			runs = append(runs, listRun{negated: negated})
		}
		run := &runs[len(runs)-1]
		kind, name, isTable := strings.Cut(bare, ":")
		switch {
		case strings.HasPrefix(bare, "/"):
			run.files = append(run.files, bare)
		case strings.HasPrefix(bare, "[") || isNetwork(bare):
			run.texts = append(run.texts, normalizeNetwork(bare))
		case isTable && kind == "cidr" && !strings.HasPrefix(name, "{"):
			run.files = append(run.files, c.resolveQueuePath(name))
		case isTable:
			if _, err := c.convertTable(bare); err != nil {
				return nil, err
			}
			run.tables = append(run.tables, bare)
		case !slices.Contains(run.texts, bare):
			run.texts = append(run.texts, bare)
		}
	}
	return runs, nil
}

// inlineListFiles replaces the name of each list file that a node could not read correctly with its items. A
// node reads only the first word of a line, and no references to other files or tables.
func (c *sourceReader) inlineListFiles(items []string, depth int) (all []string) {
	const maxNesting = 5
	for _, item := range items {
		var inner []string
		plain := true
		if strings.HasPrefix(item, "/") && depth < maxNesting {
			for _, l := range c.readTable(item) {
				text, _, _ := strings.Cut(l.text, "#")
				entries := splitList(text)
				inner = append(inner, entries...)
				plain = plain && len(entries) == 1 && !strings.ContainsAny(text[:1], "/!.") &&
					(!strings.Contains(text, ":") || isNetwork(normalizeNetwork(entries[0])))
			}
		}
		if plain {
			all = append(all, item)
			continue
		}
		c.result.AddEntry(migrate.ReportEntry{
			File: item, Option: "list",
			Outcome: migrate.Partial, Reason: "its items are copied into the configuration, so later changes to the file have no effect",
		})
		all = append(all, c.inlineListFiles(inner, depth+1)...)
	}
	return all
}

// firstMatch returns a condition that the first run for which has is true is not a negated one.
func firstMatch(all []listRun, has func(listRun) migrate.Expression) migrate.Expression {
	is := migrate.Never()
	for _, l := range slices.Backward(all) {
		if l.negated {
			is = migrate.And(migrate.Not(has(l)), is)
		} else {
			is = migrate.Or(has(l), is)
		}
	}
	return is
}

// inMyNetworks returns a condition that the client is in mynetworks.
func (c *sourceReader) inMyNetworks(p *parameters) migrate.Expression {
	if _, set := p.find("mynetworks"); !set && c.main.postconf != nil {
		c.report(p, "mynetworks", migrate.MorePermissive, "Postfix derives these networks from the interfaces of this machine; check that nets.mynetworks is right for the nodes")
	} else if !set {
		c.report(p, "mynetworks", migrate.Stricter, "mynetworks is not set, so Postfix derives it from the network interfaces; nets.mynetworks contains only the loopback addresses, so add your networks there")
	}
	all, err := c.parseLists(p.value("mynetworks"))
	if err != nil {
		c.report(p, "mynetworks", migrate.Stricter, err.Error()+"; permit_mynetworks matches no clients until you define nets.mynetworks")
		return migrate.Never()
	}
	if len(all) == 0 {
		c.report(p, "mynetworks", migrate.Converted, "the list is empty, so no client may relay based on its IP address")
	}
	is := firstMatch(all, func(l listRun) migrate.Expression { return c.clientInList(l, "mynetworks", "mynetworks") })
	c.report(p, "mynetworks", migrate.Converted, "a client is trusted if "+is.Text)
	return is
}

// netName adds a network set, or reuses an identical one, and returns its name.
func (c *sourceReader) netName(preferred string, nets ...string) string {
	return strings.TrimPrefix(c.result.AddNet(preferred, append([]string{}, nets...)).Text, "nets.")
}

// domainInParameter returns a condition that the domain subject is listed in the named parameter.
func (c *sourceReader) domainInParameter(p *parameters, name, subject string) migrate.Expression {
	all, err := c.parseLists(p.value(name))
	if err != nil {
		c.report(p, name, migrate.Stricter, err.Error()+"; mail for these domains is rejected until you add them to lists")
		return migrate.Never()
	}
	if len(all) == 0 {
		c.report(p, name, migrate.Converted, migrate.NotNeededPrefix+"no domains are listed")
	}
	c.report(p, name, migrate.Converted, "mail for these domains is accepted from any client")
	parentForm := ""
	if name == "relay_domains" { // the other lists do not match subdomains
		parentForm = c.parentDomainForm(name)
	}
	return firstMatch(all, func(l listRun) migrate.Expression { return c.domainInList(l, name, subject, parentForm) })
}

// domainInList returns a condition that the domain subject is in l. parentForm is the key form for parent domains, or
// "" for exact matches only. With "parents", a name also matches its subdomains. With ".parents", only a name with a
// leading dot does. name is the name for any lists and lookups that it adds.
func (c *sourceReader) domainInList(l listRun, name, subject, parentForm string) migrate.Expression {
	domain := migrate.Member(subject)
	inList := migrate.Never()
	texts := slices.DeleteFunc(slices.Clone(l.texts), func(text string) bool { // these match nothing in Postfix
		return strings.HasPrefix(text, "*") || (strings.HasPrefix(text, ".") && parentForm != ".parents")
	})
	if parentForm == "parents" {
		for _, text := range texts {
			texts = append(texts, "*."+text)
		}
	}
	if len(texts) > 0 {
		inList = migrate.Relation(domain, "in", c.result.AddList(name, texts))
	}
	k := exactKey(subject)
	if parentForm != "" {
		k.exact = false
		k.forms = []string{"domain", parentForm}
	}
	for _, file := range l.files {
		if parentForm == "parents" {
			inList = migrate.Or(inList, migrate.Relation(domain, "in", c.result.AddLookup(name, migrate.Mapping{}.With("file", file).With("find", k.forms))))
			continue
		}
		inList = migrate.Or(inList, migrate.Relation(domain, "in", c.result.AddList(name, migrate.Mapping{}.With("file", file))))
	}
	for _, spec := range l.tables {
		if t, err := c.convertTable(spec); err == nil {
			inList = migrate.Or(inList, isFound(t(k, emptyString())))
		}
	}
	return inList
}

// isFound returns a condition that a lookup result is not empty.
func isFound(result migrate.Expression) migrate.Expression {
	return migrate.Relation(result, "!=", emptyString())
}

// inAcceptedDomains returns a condition that the recipient is in a local, virtual or relay domain, for which
// any client may send mail.
func (c *sourceReader) inAcceptedDomains(p *parameters) migrate.Expression {
	is := migrate.Never()
	for _, name := range []string{"mydestination", "virtual_alias_domains", "virtual_mailbox_domains", "relay_domains"} {
		is = migrate.Or(is, c.domainInParameter(p, name, "rcpt.domain"))
	}
	return is
}

// isFinalDestination returns a condition that the domain subject is a local or virtual domain.
func (c *sourceReader) isFinalDestination(p *parameters, subject string) migrate.Expression {
	is := migrate.Never()
	for _, name := range []string{"mydestination", "virtual_alias_domains", "virtual_mailbox_domains"} {
		is = migrate.Or(is, c.domainInParameter(p, name, subject))
	}
	return is
}

// senderInOwnDomains returns a condition that the sender is in a local, virtual or relay domain.
func (c *sourceReader) senderInOwnDomains(p *parameters) migrate.Expression {
	return migrate.Or(c.isFinalDestination(p, "sender.domain"), c.domainInParameter(p, "relay_domains", "sender.domain"))
}

// onListeners returns a condition that the client is connected to one of the named listeners.
func onListeners(listeners []string) migrate.Expression {
	if len(listeners) == 1 {
		return migrate.Relation(migrate.Member("client.listener"), "==", migrate.Text(listeners[0]))
	}
	names := make([]migrate.Expression, len(listeners))
	for i, name := range listeners {
		names[i] = migrate.Text(name)
	}
	return migrate.Relation(migrate.Member("client.listener"), "in", migrate.List(names...))
}
