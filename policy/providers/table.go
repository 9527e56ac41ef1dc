package providers

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/mail"
)

// Provider describes a large mail provider and the initial limits of each of its destinations. Limits are
// cluster-wide and per source address. 0 means no limit.
type Provider struct {
	Name                  string   `yaml:"name" json:"name" type:"name" required:"true" show:"shown" doc:"Name of the provider profile to add or override"`
	Hosts                 []string `yaml:"hosts" json:"hosts" type:"list of names" unset:"built-in value" show:"shown" doc:"Host names that identify the provider's mail servers. Subdomains also match"`
	Connections           int      `yaml:"connections" json:"connections" unset:"built-in value" min:"1" zero:"unset" doc:"Initial cluster-wide limit on concurrent connections, per destination and source address"`
	MessagesPerMinute     int      `yaml:"messages_per_minute" json:"messages_per_minute" unset:"built-in value" min:"1" zero:"unset" doc:"Initial cluster-wide limit on messages per minute, per destination and source address"`
	MessagesPerConnection int      `yaml:"messages_per_connection" json:"messages_per_connection" unset:"built-in value" min:"1" zero:"unset" doc:"Maximum number of messages sent over one connection to the provider"`
	GrowsTo               int      `yaml:"grows_to" json:"grows_to" unset:"built-in value, or ~1~" min:"1" zero:"unset" doc:"Maximum factor by which the connection and rate limits can grow beyond their initial values"`
	Sources               []string `yaml:"sources" json:"sources,omitempty" unset:"built-in value" show:"url" doc:"References, such as URLs, that document these limits. They have no effect on delivery"`
	Off                   bool     `yaml:"off" json:"off,omitempty" doc:"Disables this provider's limits and reply rules"`
}

// Rule is a rule that classifies replies.
type Rule struct {
	Name      string  `yaml:"name" json:"name" type:"name" required:"true" show:"shown" doc:"Name of the reply rule to add or override"`
	Provider  string  `yaml:"provider" json:"provider,omitempty" type:"name" unset:"any host" show:"shown" doc:"Restricts the reply rule to this provider's hosts"`
	Match     string  `yaml:"match" json:"match" type:"regular expression" unset:"required for a new rule" show:"shown" doc:"Case-insensitive pattern matched against the SMTP reply, after it is joined into one line and each email address is replaced by ~@~"`
	Also      string  `yaml:"also" json:"also,omitempty" type:"regular expression" show:"shown" doc:"Second pattern that the reply must also match"`
	Unless    string  `yaml:"unless" json:"unless,omitempty" type:"regular expression" show:"shown" doc:"Pattern that the reply must not match"`
	Meaning   Meaning `yaml:"means" json:"means" type:"keyword" unset:"required for a new rule" show:"shown" doc:"[Category](#reply-categories) assigned to a matching reply"`
	Scope     Scope   `yaml:"scope" json:"scope" type:"keyword" unset:"depends on ~means~" show:"shown" doc:"[What the reply is about](reference.md#reply-scopes): ~recipient~, ~message~, ~sender~, ~connection~, ~account~ or ~ip~"`
	Action    Action  `yaml:"do" json:"do" type:"keyword" unset:"depends on ~means~" show:"shown" doc:"[Action](#reply-actions) to take after a matching reply"`
	Temporary bool    `yaml:"temporary" json:"temporary,omitempty" doc:"Treats a matching 5xx reply as a temporary failure, unless ~do~ is ~give_up~ or ~suppress~"`
	Note      string  `yaml:"note" json:"note,omitempty" show:"shown" preview:"irrelevant" doc:"Comment on the reply rule. It has no effect on delivery"`
	Off       bool    `yaml:"off" json:"-" doc:"Disables the built-in reply rule with this name"`
}

// Table holds the providers and the compiled reply rules.
type Table struct {
	providers  []Provider
	rules      []compiledRule
	breakerOff bool
}

// compiledRule is a Rule with its patterns. also and unless may be nil.
type compiledRule struct {
	Rule
	match, also, unless *regexp.Regexp
	// custom is set if the administrator has added or changed the rule.
	custom bool
}

// CircuitBreakerEnabled reports whether mail waits when a configured next hop refuses this node.
func (t *Table) CircuitBreakerEnabled() bool { return !t.breakerOff }

// Providers returns all providers, including disabled ones.
func (t *Table) Providers() []Provider { return slices.Clone(t.providers) }

// Rules returns the reply rules in the order in which they are tried.
func (t *Table) Rules() []Rule {
	rows := make([]Rule, len(t.rules))
	for i := range t.rules {
		rows[i] = t.rules[i].Rule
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
	quotedAddress = lazyregexp.New(`"(?:[^"\\]|\\.)*"@`)
	plainAddress  = lazyregexp.New(`[^\s<>()@:;,]*@[^\s<>():;,]+`)
)

// maxLineBytes is how much of a reply is matched.
const maxLineBytes = 1000

// replyCodesPattern matches the reply code and the optional enhanced code.
var replyCodesPattern = lazyregexp.New(`^([2-5]\d\d)(?:[ -]+|$)(?:([245]\.\d{1,3}\.\d{1,3})(?: |$))?`)

// ParseReply parses a reply as logs and DSNs show it. It returns false if line does not start with a code.
func ParseReply(line string) (mail.Reply, bool) {
	line = strings.TrimSpace(line)
	m := replyCodesPattern.FindStringSubmatch(line)
	if m == nil {
		return mail.Reply{}, false
	}
	code, _ := strconv.Atoi(m[1]) // three digits
	return mail.Reply{Code: code, Enhanced: m[2], Text: line[len(m[0]):]}, true
}

// Normalize formats a reply for matching: on one line, truncated, and with addresses replaced by "@".
func Normalize(r mail.Reply) string {
	line := r.String()
	if strings.TrimSpace(r.Text) == "" {
		return line // keep the space that patterns expect after the code
	}
	if strings.Contains(line, "@") {
		line = plainAddress.ReplaceAllString(quotedAddress.ReplaceAllString(line, "@"), "@")
	}
	return strings.Join(strings.Fields(line[:min(len(line), maxLineBytes)]), " ")
}
