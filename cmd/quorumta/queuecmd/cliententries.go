package queuecmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"quorumta/admin/api"
	"quorumta/admin/stats"
	"quorumta/mail"
)

// identityKind says how an entry of applications recognizes a client. An API key comes first, because its entry
// cannot have another name.
type identityKind int

const (
	byKey identityKind = iota
	byUser
	byAddress
)

// entryIdentity is what an entry lists for a client: the name of an API key, a user or an IP address.
type entryIdentity struct {
	kind identityKind
	text string
}

// entryIdentityOf returns the identity of a client, and reports whether an entry can hold it.
func entryIdentityOf(c *api.MailClient) (id entryIdentity, ok bool) {
	switch {
	case c.Application != "":
		return entryIdentity{byKey, c.Application}, true
	case c.Login != "":
		return entryIdentity{byUser, mail.FoldLogin(c.Login)}, isLiteral(c.Login)
	}
	return addressIdentity(c)
}

// addressIdentity returns the identity of a client's IP address, and reports whether it has one.
func addressIdentity(c *api.MailClient) (id entryIdentity, ok bool) {
	addr, err := netip.ParseAddr(c.Address)
	return entryIdentity{byAddress, addr.Unmap().WithZone("").String()}, err == nil
}

// compare sorts identities by kind, and addresses by their value.
func (id entryIdentity) compare(other entryIdentity) int {
	a, _ := netip.ParseAddr(id.text) // names compare as equal
	b, _ := netip.ParseAddr(other.text)
	return cmp.Or(cmp.Compare(id.kind, other.kind), a.Compare(b), strings.Compare(id.text, other.text))
}

// String describes the identity.
func (id entryIdentity) String() string {
	return [...]string{byKey: "API key ", byUser: "user ", byAddress: ""}[id.kind] + id.text
}

// proposedEntry is an entry of applications, and the clients whose mail it is to accept.
type proposedEntry struct {
	name string
	// members is sorted. clients holds the rows of each member.
	members []entryIdentity
	clients map[entryIdentity][]*api.MailClient
	// assigned holds the rows of the other clients that a rule assigns to the entry, whose senders it also restricts.
	assigned []*api.MailClient
}

// rows returns the rows of all clients that the entry applies to.
func (e *proposedEntry) rows() (all []*api.MailClient) {
	for _, id := range e.members {
		all = append(all, e.clients[id]...)
	}
	return append(all, e.assigned...)
}

// lockDown holds the entries that replace the rules by which clients have relayed.
type lockDown struct {
	list     *api.ClientList
	selected stats.ClientSelection
	entries  []*proposedEntry
	// clients holds the rows of each identity that needs an entry, and uncovered those of the undeclared clients that get none.
	clients   map[entryIdentity][]*api.MailClient
	uncovered []*api.MailClient
	// additions lists, for each declared application, the identities that only a rule assigns to it.
	additions map[string][]string
	// renamed describes the identities whose entry overrides the names that rules assign.
	renamed []string
	// comments holds the comments of the trusted networks.
	comments map[netip.Prefix]string
}

// writeApplications writes the entries for the clients in list as a YAML list, and returns what else the administrator
// has to do. It fails without output if the list is incomplete.
func writeApplications(w io.Writer, list *api.ClientList, selected stats.ClientSelection) (advice []string, err error) {
	if err := requireCompleteList(list, "entries"); err != nil {
		return nil, err
	}
	if list.Relay == nil {
		return nil, errors.New("this node runs a version without applications; upgrade it, or connect to another node")
	}
	l := &lockDown{list: list, selected: selected, clients: map[entryIdentity][]*api.MailClient{}, additions: map[string][]string{}}
	l.comments = map[netip.Prefix]string{}
	for _, n := range list.Relay.Networks {
		l.comments[n.Network] = n.Comment
	}
	l.selectClients()
	l.groupClients()
	l.nameEntries()
	advice = l.advice()
	var b strings.Builder
	b.WriteString("# Entries for the applications section, written by quorumta clients.\n")
	for _, note := range slices.Concat(list.DescribeCoverage(time.UTC), advice) {
		fmt.Fprintf(&b, "# %s\n", commentText(note))
	}
	for _, e := range l.entries {
		l.writeEntry(&b, e)
	}
	_, err = io.WriteString(w, b.String())
	return advice, err
}

// selectClients finds the identities that have relayed without an entry, and the rows that their entries will apply to.
func (l *lockDown) selectClients() {
	for i := range l.list.Clients {
		c := &l.list.Clients[i]
		if id, ok := entryIdentityOf(c); ok && c.Relay.HasRelayed && c.Relay.Declared == "" && !c.Relay.NeedsCertificate {
			l.clients[id] = nil
		}
	}
	for i := range l.list.Clients {
		c := &l.list.Clients[i]
		id, _ := entryIdentityOf(c)
		_, hasEntry := l.clients[id]
		if !hasEntry && c.Relay.Declared == "" { // a login without an entry belongs to that of its address
			id, _ = addressIdentity(c)
			_, hasEntry = l.clients[id]
		}
		if hasEntry {
			l.clients[id] = append(l.clients[id], c)
		} else if c.Relay.Declared == "" {
			l.uncovered = append(l.uncovered, c)
		}
	}
}

// assignedNames returns the sorted names of the applications that rules have given to the mail of rows. It includes ""
// if some mail has none.
func assignedNames(rows []*api.MailClient) (names []string) {
	for _, c := range rows {
		name := c.Relay.Assigned
		if name == "" && mail.ValidApplicationName(c.Owner) {
			name = c.Owner
		}
		names = append(names, name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// groupClients creates the entries. Clients share one if rules give them the same application, or if they are addresses
// with the same senders.
func (l *lockDown) groupClients() {
	declared := setOf(l.list.Relay.Declared)
	byGroup := map[string]*proposedEntry{}
	for _, id := range slices.SortedFunc(maps.Keys(l.clients), entryIdentity.compare) {
		names := assignedNames(l.clients[id])
		name := ""
		if id.kind == byKey {
			name = id.text
		} else if len(names) == 1 {
			name = names[0]
		}
		if declared[name] {
			l.additions[name] = append(l.additions[name], id.String())
			continue
		}
		if others := slices.DeleteFunc(names, func(n string) bool { return n == "" || n == name }); len(others) > 0 {
			l.renamed = append(l.renamed, id.String()+" ("+strings.Join(others, ", ")+")")
		}
		group := cmp.Or(name, "only "+id.String())
		if name == "" && id.kind == byAddress {
			group = "senders " + strings.Join(allowedSenders(l.clients[id], l.list.Hostnames).items, "\n")
		}
		e := byGroup[group]
		if e == nil {
			e = &proposedEntry{name: name, clients: l.clients}
			byGroup[group] = e
			l.entries = append(l.entries, e)
		}
		e.members = append(e.members, id)
	}
	for _, c := range l.uncovered {
		if e := byGroup[assignedNames([]*api.MailClient{c})[0]]; e != nil {
			e.assigned = append(e.assigned, c)
		}
	}
}

// setOf returns the set of the names in the lists.
func setOf(lists ...[]string) map[string]bool {
	set := map[string]bool{}
	for _, name := range slices.Concat(lists...) {
		set[name] = true
	}
	return set
}

// nameEntries names the entries that have no name yet, and sorts all. A client can choose its HELO name and its sender,
// so a name that is in use is avoided: it would put the client's mail into another application.
func (l *lockDown) nameEntries() {
	used := setOf(l.list.Relay.Declared, l.list.Relay.Keys)
	for i := range l.list.Clients {
		c := &l.list.Clients[i]
		used[c.Owner] = true
		used[c.Application] = true
		used[c.Relay.Assigned] = true
	}
	namer := nameSource{used: used, next: map[string]int{}}
	for _, e := range l.entries {
		if e.name == "" {
			e.name = namer.unique(l.suggestName(e))
		}
	}
	slices.SortFunc(l.entries, func(a, b *proposedEntry) int { return strings.Compare(a.name, b.name) })
}

// readableName matches a text that makes a useful name.
var readableName = regexp.MustCompile(`^[a-z].*[a-z0-9]$`)

// suggestName returns a text that describes the clients of an entry: their user, host name or sender.
func (l *lockDown) suggestName(e *proposedEntry) string {
	first := e.members[0]
	busiest := e.clients[first][0]
	var candidates []string
	if first.kind == byUser {
		user, _, _ := strings.Cut(first.text, "@")
		candidates = append(candidates, user, "user-"+user)
	}
	if len(e.members) == 1 {
		host, _, _ := strings.Cut(busiest.Name, ".")
		candidates = append(candidates, host)
	}
	for _, s := range busiest.Senders {
		if a, err := mail.ParseAddress(s.Address); err == nil && !genericLocal.MatchString(a.Local) {
			candidates = append(candidates, a.Local)
		}
	}
	if host, _, _ := strings.Cut(busiest.Helo, "."); len(e.members) == 1 && host != "localhost" {
		candidates = append(candidates, host)
	}
	for _, text := range candidates {
		text = strings.ToLower(text)
		if readableName.MatchString(text) && !strings.HasPrefix(text, "ipv6") {
			return text
		}
	}
	return "client-" + first.text
}

// genericLocal matches a local part that says nothing about the application.
var genericLocal = regexp.MustCompile(`(?i)^(no-?reply|do-?not-?reply|root|admin|info|bounces?\b.*|.*[=+].*)$`)

// writeEntry writes one entry.
func (l *lockDown) writeEntry(b *strings.Builder, e *proposedEntry) {
	rows := e.rows()
	fmt.Fprintf(b, "\n# %s\n- name: %s\n", describeUse(rows), yamlString(e.name))
	for _, key := range []struct {
		name string
		kind identityKind
	}{{"clients", byAddress}, {"users", byUser}} {
		members := slices.DeleteFunc(slices.Clone(e.members), func(id entryIdentity) bool { return id.kind != key.kind })
		if len(members) > 0 {
			fmt.Fprintf(b, "  %s:\n", key.name)
		}
		for _, id := range members {
			fmt.Fprintf(b, "    - %s  # %s\n", yamlString(id.text), l.describeMember(id, e.clients[id]))
		}
	}
	senders := allowedSenders(rows, l.list.Hostnames)
	if senders.isUnrestricted {
		b.WriteString("  # Any sender is allowed, because some of the mail had one that cannot be listed.\n")
		return
	}
	b.WriteString("  senders:\n")
	for _, item := range senders.items {
		fmt.Fprintf(b, "    - %s\n", yamlString(item))
	}
}

// describeUse returns a comment on the volume and the last use of rows.
func describeUse(rows []*api.MailClient) string {
	var messages uint64
	var last time.Time
	for _, c := range rows {
		messages += c.Messages
		if c.Last.After(last) {
			last = c.Last.Time
		}
	}
	return fmt.Sprintf("messages: %d; last use: %s", messages, last.UTC().Format(time.DateOnly))
}

// describeMember returns a comment that helps to recognize a client.
func (l *lockDown) describeMember(id entryIdentity, rows []*api.MailClient) string {
	origin := clientDisplayName(rows[0])
	if id.kind == byUser {
		origin = "from " + cmp.Or(rows[0].Address, "sendmail")
	} else if comment := l.networkComment(id.text); comment != "" {
		origin = comment + "; " + origin
	}
	return commentText(origin + "; " + describeUse(rows))
}

// commentText returns text without anything that could end a YAML comment.
func commentText(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
}

// plainScalar matches a name, an address or an IPv4 address that YAML needs no quotes for, and nonString the words among
// them that it does not read as a string.
var (
	plainScalar = regexp.MustCompile(`^([a-zA-Z][-+.@_a-zA-Z0-9]*|[0-9]+(\.[0-9]+){3})$`)
	nonString   = regexp.MustCompile(`(?i)^(true|false|null|yes|no|on|off|y|n)$`)
)

// yamlString returns text as a YAML scalar.
func yamlString(text string) string {
	if plainScalar.MatchString(text) && !nonString.MatchString(text) {
		return text
	}
	return strconv.Quote(text)
}

// isLiteral reports whether the loader of the configuration leaves a value as it is.
func isLiteral(text string) bool {
	return !strings.Contains(text, "${") && strings.ToValidUTF8(text, "") == text
}
