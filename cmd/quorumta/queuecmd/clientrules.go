package queuecmd

import (
	"fmt"
	"io"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/stats"
	"quorumta/mail"
)

// clientRuleSet writes the rules for a list of clients.
//
// The rules never accept mail. Each marks the traffic of one client, and the last rejects unmarked mail, so the
// existing rules still decide on the rest. An accepting rule would let a client relay that has only ever been
// allowed to send to local recipients.
type clientRuleSet struct {
	list     *api.ClientList
	selected stats.ClientSelection
	dryRun   bool
}

// clientTraffic is the traffic of all clients with the same identity.
type clientTraffic struct {
	// name is the identity as text, and condition the expression that tests for it.
	name, condition string
	// example is the busiest of the clients.
	example            *api.MailClient
	messages           uint64
	last               time.Time
	plaintext          bool
	addresses, domains map[string]bool
	// patterns holds the conditions for generated senders, which are not in addresses.
	patterns []string
	// hostnames is api.ClientList.Hostnames.
	hostnames []string
}

const clientRulesHeader = `# Include this file as the first item of policy.rcpt. Its rules never accept mail:
# they reject clients and senders that are not listed, and later rules decide the rest.
`

// write writes the rules as a YAML list. It fails without output if they would reject mail that the list omits.
func (r *clientRuleSet) write(w io.Writer) error {
	if err := requireCompleteList(r.list, "rules"); err != nil {
		return err
	}
	var b strings.Builder
	b.WriteString(clientRulesHeader)
	for _, note := range slices.Concat(r.list.DescribeCoverage(time.UTC), r.warnings()) {
		fmt.Fprintf(&b, "# %s\n", note)
	}
	names := nameSource{used: map[string]bool{}, next: map[string]int{}}
	for _, g := range r.trafficByIdentity() {
		fmt.Fprintf(&b, "\n# %s; messages: %d; last use: %s\n", escapeCEL(clientDisplayName(g.example)), g.messages, g.last.UTC().Format(time.DateOnly))
		for _, condition := range g.conditions() {
			fmt.Fprintf(&b, "- name: %s\n  if: '%s'\n  set: {known_client: \"yes\"}\n", names.unique(g.name), condition)
		}
	}
	fmt.Fprintf(&b, "\n- name: unknown-client-or-sender\n  if: '%s'\n  do: reject\n", r.rejectCondition())
	fmt.Fprintf(&b, "  reply: \"550 5.7.1 This client is not authorized to send mail from <${sender}>\"\n  dry_run: %t\n", r.dryRun)
	_, err := io.WriteString(w, b.String())
	return err
}

// requireCompleteList returns an error if locking down the relay from list would reject mail that it omits. noun names
// the output.
func requireCompleteList(list *api.ClientList, noun string) error {
	switch {
	case len(list.Applications) > 0:
		return fmt.Errorf("cannot write %s from the mail of only some applications, because they would reject all others; ask for the viewer role for all applications", noun)
	case len(list.Missing) > 0:
		return fmt.Errorf("cannot write %s from an incomplete list, because they could reject legitimate mail", noun)
	case len(list.Clients) == 0:
		return fmt.Errorf("cannot write %s without any clients, because they would reject all mail", noun)
	}
	return nil
}

// warnings returns sentences about the ways in which the rules may not be what the administrator wants.
func (r *clientRuleSet) warnings() (notes []string) {
	var public, wholeDomains bool
	for i := range r.list.Clients {
		c := &r.list.Clients[i]
		addr, _ := netip.ParseAddr(c.Address) // a local program has no address
		public = public || (c.Login == "" && c.Certificate == "" && addr.IsGlobalUnicast() && !addr.IsPrivate())
		wholeDomains = wholeDomains || slices.ContainsFunc(c.Senders, func(s api.ClientSender) bool { return s.Domain != "" })
	}
	if public && len(r.selected.Networks) == 0 {
		notes = append(notes, "Some clients have public addresses. If you receive mail from the internet, use --network, or the rules will reject every new sender.")
	}
	if wholeDomains {
		notes = append(notes, "Clients that exceed --max-senders may use any sender in that domain; see the rules with sender.domain.")
	}
	if slices.ContainsFunc(r.trafficByIdentity(), func(g *clientTraffic) bool { return len(g.patterns) > 0 }) {
		notes = append(notes, "Clients with generated return paths may use any sender of the same form; see the rules with sender.local.")
	}
	return notes
}

// trafficByIdentity merges the clients by identity. The result is sorted, so that the rules of different days can be compared.
func (r *clientRuleSet) trafficByIdentity() []*clientTraffic {
	byCondition := map[string]*clientTraffic{}
	for i := range r.list.Clients {
		c := &r.list.Clients[i]
		name, condition := identifyClient(c)
		g := byCondition[condition]
		if g == nil {
			g = &clientTraffic{
				name: name, condition: condition, example: c, addresses: map[string]bool{}, domains: map[string]bool{}, hostnames: r.list.Hostnames,
			}
			byCondition[condition] = g
		}
		g.messages += c.Messages
		g.plaintext = g.plaintext || c.TLSMessages < c.Messages
		if c.Last.After(g.last) {
			g.last = c.Last.Time
		}
		for _, s := range c.Senders {
			switch {
			case s.Domain != "":
				g.domains[s.Domain] = true
			case s.Address == "<>":
				g.addresses[""] = true
			default:
				g.addresses[s.Address] = true
			}
		}
	}
	for _, g := range byCondition {
		for _, p := range extractSenderPatterns(g.addresses) {
			g.patterns = append(g.patterns, g.domainCondition(p.domain)+" && "+p.localCondition())
		}
		slices.Sort(g.patterns)
		g.patterns = slices.Compact(g.patterns)
	}
	return slices.SortedFunc(maps.Values(byCondition), func(a, b *clientTraffic) int { return strings.Compare(a.condition, b.condition) })
}

// identifyClient returns the strongest identity of a client, and the condition that tests for it. A login or certificate
// is not tied to an address, because its user may move. The login of a local program is a Unix account, which
// only its listener distinguishes from a remote user of that name. The same goes for an API key.
func identifyClient(c *api.MailClient) (name, condition string) {
	addr, err := netip.ParseAddr(c.Address)
	switch {
	case c.Application != "":
		return "key-" + c.Application, `client.listener == "api" && client.login == ` + celString(c.Login)
	case err != nil:
		return "local-" + c.Login, "client.listener in " + celStringList(c.Listeners) + " && client.login == " + celString(c.Login)
	case c.Login != "" && !slices.Contains(c.Listeners, "api"):
		return "login-" + c.Login, "client.login == " + celString(c.Login) + ` && client.listener != "api"`
	case c.Login != "": // an older node lists keys as logins
		return "login-" + c.Login, "client.login == " + celString(c.Login)
	case c.Certificate != "":
		return "certificate-" + c.Certificate, "client.certificate == " + celString(c.Certificate)
	}
	addr = addr.Unmap()
	return "client-" + addr.String(), networkCondition(netip.PrefixFrom(addr, addr.BitLen()))
}

// maxListBytes is the length after which a list continues in another rule. Together with the longest address, it
// stays below the size limit of an expression.
const maxListBytes = 2000

// conditions returns the conditions of the rules for g.
func (g *clientTraffic) conditions() (all []string) {
	client := g.condition
	if !g.plaintext {
		client += " && client.tls"
	}
	add := func(variable string, set map[string]bool) {
		for values := slices.Sorted(maps.Keys(set)); len(values) > 0; {
			n := 0
			for size := 0; n < len(values) && size < maxListBytes; n++ {
				size += len(celString(values[n])) + len(", ")
			}
			all = append(all, client+" && "+variable+" in "+celStringList(values[:n]))
			values = values[n:]
		}
	}
	// In a literal list, the check of the configuration would take an asterisk for a mistaken wildcard.
	matches := func(variable, text string) {
		all = append(all, client+" && "+variable+".matches("+celString("(?i)^"+regexp.QuoteMeta(text)+"$")+")")
	}
	listed := map[string]bool{}
	locals := map[string]bool{}
	for _, address := range slices.Sorted(maps.Keys(g.addresses)) {
		a, err := mail.ParseAddress(address)
		isCompleted := err == nil && isHostname(g.hostnames, a.Domain)
		switch {
		case isCompleted && (strings.Contains(a.Local, "*") || !a.IsASCII()):
			matches(fromAnyNode+" && sender.local", a.Local)
		case isCompleted:
			locals[strings.ToLower(a.Local)] = true
		case strings.Contains(address, "*"):
			matches("sender", address)
		default:
			listed[address] = true
		}
	}
	add("sender", listed)
	add(fromAnyNode+" && sender.local.lowerAscii()", locals)
	domains := maps.Clone(g.domains)
	maps.DeleteFunc(domains, func(domain string, _ bool) bool { return isHostname(g.hostnames, domain) })
	add("sender.domain", domains)
	if len(domains) < len(g.domains) {
		all = append(all, client+" && "+fromAnyNode)
	}
	for _, pattern := range g.patterns {
		all = append(all, client+" && "+pattern)
	}
	return all
}

// fromAnyNode is the condition for a sender that a node has completed with its host name. After a failover, the same
// client gets another node's name.
const fromAnyNode = "sender.domain in hostnames"

// isHostname reports whether a domain is one of the nodes' host names.
func isHostname(hostnames []string, domain string) bool {
	return slices.Contains(hostnames, mail.Fold(domain))
}

// domainCondition returns the condition that the sender is in a domain.
func (g *clientTraffic) domainCondition(domain string) string {
	if isHostname(g.hostnames, domain) {
		return fromAnyNode
	}
	return "sender.domain in " + celStringList([]string{domain})
}

// rejectCondition returns the condition for mail that is selected but that no rule has marked.
func (r *clientRuleSet) rejectCondition() string {
	condition := `vars.known_client == ""`
	if len(r.selected.Listeners) > 0 {
		condition += " && client.listener in " + celStringList(r.selected.Listeners)
	}
	var networks []string
	for _, network := range r.selected.Networks {
		networks = append(networks, networkCondition(network))
	}
	if len(networks) > 0 {
		condition += " && (" + strings.Join(networks, " || ") + ")"
	}
	return condition
}

// networkCondition returns the condition that the client is in a network.
func networkCondition(network netip.Prefix) string {
	return `cidr("` + network.String() + `").containsIP(client.ip)`
}

// notInName matches the characters that are replaced in the name of a rule or an application.
var notInName = regexp.MustCompile(`[^a-z0-9.]+`)

// nameSource makes names that differ from each other.
type nameSource struct {
	used map[string]bool
	// next holds the number of suffixes that have been tried for each name.
	next map[string]int
}

// unique derives a valid and unused name from text.
func (s nameSource) unique(text string) string {
	base := strings.Trim(fmt.Sprintf("%.50s", notInName.ReplaceAllString(text, "-")), "-.")
	name := base
	for s.used[name] {
		s.next[base]++
		name = fmt.Sprint(base, "-", s.next[base]+1)
	}
	s.used[name] = true
	return name
}
