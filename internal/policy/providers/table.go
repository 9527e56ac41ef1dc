package providers

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"quorumta/mail"
)

// Provider is a company that receives mail for many, and the limits with which each of its
// sites begins. The limits are those of all nodes together, for each address that mail leaves
// from; 0 is no limit.
type Provider struct {
	Name string `yaml:"name" json:"name"`
	// Hosts are domains: the provider's hosts have these names, or names below them.
	Hosts                 []string `yaml:"hosts" json:"hosts"`
	Connections           int      `yaml:"connections" json:"connections"`
	MessagesPerMinute     int      `yaml:"messages_per_minute" json:"messages_per_minute"`
	MessagesPerConnection int      `yaml:"messages_per_connection" json:"messages_per_connection"`
	// GrowsTo is how many times its connections and its rate a site may get; 0 means 1.
	GrowsTo int      `yaml:"grows_to" json:"grows_to"`
	Sources []string `yaml:"sources" json:"sources,omitempty"`
	// Off takes the provider's limits and rows away.
	Off bool `yaml:"off" json:"off,omitempty"`
}

// Row says what some replies mean.
type Row struct {
	Name string `yaml:"name" json:"name"`
	// Provider is whose hosts reply so; "": any host.
	Provider string `yaml:"provider" json:"provider,omitempty"`
	// Match and Also must be found in the reply, Unless must not. They are regular expressions,
	// and see the reply in one line, with "@" in the place of each mail address.
	Match  string  `yaml:"match" json:"match"`
	Also   string  `yaml:"also" json:"also,omitempty"`
	Unless string  `yaml:"unless" json:"unless,omitempty"`
	Means  Meaning `yaml:"means" json:"means"`
	// Do is what follows; "": what is usual for the meaning.
	Do   Action `yaml:"do" json:"do"`
	Note string `yaml:"note" json:"note,omitempty"`
	// Off takes the row away.
	Off bool `yaml:"off" json:"-"`
}

// Table is providers and rows, ready for use.
type Table struct {
	providers []Provider
	rows      []compiled
}

// compiled is a row with its patterns; also and unless may be nil.
type compiled struct {
	Row
	match, also, unless *regexp.Regexp
}

// Providers are all providers, also those that are off.
func (t *Table) Providers() []Provider { return slices.Clone(t.providers) }

// Rows are the rows in the order in which they are tried.
func (t *Table) Rows() []Row {
	rows := make([]Row, len(t.rows))
	for i := range t.rows {
		rows[i] = t.rows[i].Row
	}
	return rows
}

// ProviderOf is the provider to whom all the hosts belong; the zero Provider if there is none.
func (t *Table) ProviderOf(hosts ...string) Provider {
	for _, p := range t.providers {
		if len(hosts) > 0 && !slices.ContainsFunc(hosts, func(h string) bool { return !p.has(h) }) {
			return p
		}
	}
	return Provider{}
}

func (p *Provider) has(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	return slices.ContainsFunc(p.Hosts, func(domain string) bool {
		front, ok := strings.CutSuffix(host, domain)
		return ok && (front == "" || strings.HasSuffix(front, "."))
	})
}

// Match is the first row that fits a reply from a host of the provider, which may be "". Its Do
// is what follows from this very reply. It is the zero Row if none fits, or the reply refuses
// nothing.
func (t *Table) Match(provider string, r mail.Reply) Row {
	if !r.Transient() && !r.Permanent() {
		return Row{}
	}
	line := lineOf(r)
	for i := range t.rows {
		c := &t.rows[i]
		if (c.Provider == "" || c.Provider == provider) && c.fits(line) {
			row := c.Row
			row.Do = row.Do.after(r.Permanent())
			return row
		}
	}
	return Row{}
}

func (c *compiled) fits(line string) bool {
	return c.match.MatchString(line) && (c.also == nil || c.also.MatchString(line)) && (c.unless == nil || !c.unless.MatchString(line))
}

// Hosts repeat addresses in their replies, and strangers choose these. Their words must not count.
var (
	quotedAddress = regexp.MustCompile(`"(?:[^"\\]|\\.)*"@`)
	plainAddress  = regexp.MustCompile(`[^\s<>()@:;,]*@[^\s<>():;,]+`)
)

// longestLine is how much of a reply is read, in bytes.
const longestLine = 1000

// codes is how a reply begins.
var codes = regexp.MustCompile(`^([2-5]\d\d)(?:[ -]+|$)(?:([245]\.\d{1,3}\.\d{1,3})(?: |$))?`)

// ParseReply reads a reply as logs and reports show it; false if it does not begin with a code.
func ParseReply(line string) (mail.Reply, bool) {
	line = strings.TrimSpace(line)
	m := codes.FindStringSubmatch(line)
	if m == nil {
		return mail.Reply{}, false
	}
	code, _ := strconv.Atoi(m[1]) // three digits
	return mail.Reply{Code: code, Enhanced: m[2], Text: line[len(m[0]):]}, true
}

// lineOf is a reply as patterns see it.
func lineOf(r mail.Reply) string {
	line := r.String()
	if strings.TrimSpace(r.Text) == "" {
		return line // with the space that patterns expect after a code
	}
	if strings.Contains(line, "@") {
		line = plainAddress.ReplaceAllString(quotedAddress.ReplaceAllString(line, "@"), "@")
	}
	return strings.Join(strings.Fields(line[:min(len(line), longestLine)]), " ")
}
