package providers

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"quorumta/mail"
)

// Provider describes a large mail provider and the initial limits of each of its destinations. Limits are
// cluster-wide and per source address. 0 means no limit.
type Provider struct {
	Name string `yaml:"name" json:"name"`
	// Hosts lists domains. A host belongs to the provider if it is one of them or a subdomain.
	Hosts                 []string `yaml:"hosts" json:"hosts"`
	Connections           int      `yaml:"connections" json:"connections"`
	MessagesPerMinute     int      `yaml:"messages_per_minute" json:"messages_per_minute"`
	MessagesPerConnection int      `yaml:"messages_per_connection" json:"messages_per_connection"`
	// GrowsTo is the factor by which a destination's connection and rate limits may grow. 0 means 1.
	GrowsTo int      `yaml:"grows_to" json:"grows_to"`
	Sources []string `yaml:"sources" json:"sources,omitempty"`
	// Off disables the provider's limits and reply rules.
	Off bool `yaml:"off" json:"off,omitempty"`
}

// Row is a rule that classifies replies.
type Row struct {
	Name string `yaml:"name" json:"name"`
	// Provider restricts the rule to that provider's hosts. "" means any host.
	Provider string `yaml:"provider" json:"provider,omitempty"`
	// Match and Also must match the reply, and Unless must not. They are regular expressions, applied to the
	// reply on one line with each mail address replaced by "@".
	Match   string  `yaml:"match" json:"match"`
	Also    string  `yaml:"also" json:"also,omitempty"`
	Unless  string  `yaml:"unless" json:"unless,omitempty"`
	Meaning Meaning `yaml:"means" json:"means"`
	// Scope is what the reply is about, and Action is the action. "" selects the default for the meaning.
	Scope  Scope  `yaml:"scope" json:"scope"`
	Action Action `yaml:"do" json:"do"`
	// Temporary makes a 5xx reply defer the recipient instead of failing it.
	Temporary bool   `yaml:"temporary" json:"temporary,omitempty"`
	Note      string `yaml:"note" json:"note,omitempty"`
	// Off disables the rule.
	Off bool `yaml:"off" json:"-"`
}

// Table holds the providers and the compiled reply rules.
type Table struct {
	providers []Provider
	rows      []compiledRow
}

// compiledRow is a Row with its patterns. also and unless may be nil.
type compiledRow struct {
	Row
	match, also, unless *regexp.Regexp
}

// Providers returns all providers, including disabled ones.
func (t *Table) Providers() []Provider { return slices.Clone(t.providers) }

// Rows returns the reply rules in the order in which they are tried.
func (t *Table) Rows() []Row {
	rows := make([]Row, len(t.rows))
	for i := range t.rows {
		rows[i] = t.rows[i].Row
	}
	return rows
}

// ProviderOf returns the provider to which all the hosts belong, or the zero Provider.
func (t *Table) ProviderOf(hosts ...string) Provider {
	for _, p := range t.providers {
		if len(hosts) > 0 && !slices.ContainsFunc(hosts, func(h string) bool { return !p.ownsHost(h) }) {
			return p
		}
	}
	return Provider{}
}

// ownsHost reports whether host is in one of the provider's domains.
func (p *Provider) ownsHost(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	return slices.ContainsFunc(p.Hosts, func(domain string) bool {
		prefix, ok := strings.CutSuffix(host, domain)
		return ok && (prefix == "" || strings.HasSuffix(prefix, "."))
	})
}

// Replies echo addresses, which untrusted clients choose, so words in them must not match a rule.
var (
	quotedAddress = regexp.MustCompile(`"(?:[^"\\]|\\.)*"@`)
	plainAddress  = regexp.MustCompile(`[^\s<>()@:;,]*@[^\s<>():;,]+`)
)

// maxLineBytes is how much of a reply is matched.
const maxLineBytes = 1000

// codes matches the reply code and the optional enhanced code.
var codes = regexp.MustCompile(`^([2-5]\d\d)(?:[ -]+|$)(?:([245]\.\d{1,3}\.\d{1,3})(?: |$))?`)

// ParseReply parses a reply as logs and DSNs show it. It returns false if line does not start with a code.
func ParseReply(line string) (mail.Reply, bool) {
	line = strings.TrimSpace(line)
	m := codes.FindStringSubmatch(line)
	if m == nil {
		return mail.Reply{}, false
	}
	code, _ := strconv.Atoi(m[1]) // three digits
	return mail.Reply{Code: code, Enhanced: m[2], Text: line[len(m[0]):]}, true
}

// normalizeReply formats a reply for matching: on one line, truncated, and with addresses replaced by "@".
func normalizeReply(r mail.Reply) string {
	line := r.String()
	if strings.TrimSpace(r.Text) == "" {
		return line // keep the space that patterns expect after the code
	}
	if strings.Contains(line, "@") {
		line = plainAddress.ReplaceAllString(quotedAddress.ReplaceAllString(line, "@"), "@")
	}
	return strings.Join(strings.Fields(line[:min(len(line), maxLineBytes)]), " ")
}
