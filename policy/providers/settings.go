package providers

import (
	"cmp"
	_ "embed" // for the table
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/lazyregexp"
	"quorumta/mail"
)

//go:embed table.yaml
var tableFile string

// builtInYAML returns table.yaml with its concepts expanded.
func builtInYAML() []byte { return []byte(expandConcepts(tableFile)) }

// Settings is the known_sites section of the configuration. table.yaml has the same format.
type Settings struct {
	Use       string     `yaml:"use" json:"use,omitempty" type:"keyword" default:"all" zero:"unset" show:"shown" doc:"Which built-in [provider profiles and reply rules](#provider-profiles) apply: ~all~, ~general~ (only the reply rules that are not specific to a provider) or ~none~"`
	Providers []Provider `yaml:"providers" json:"providers" doc:"Adds a provider profile, or overrides individual settings of the built-in profile with the same name"`
	Replies   []Rule     `yaml:"replies" json:"replies" doc:"Adds a reply rule ahead of the [built-in rules](#reply-rules), or overrides individual settings of the built-in rule with the same name"`

	CircuitBreaker string `yaml:"circuit_breaker" json:"circuit_breaker,omitempty" type:"keyword" default:"on" zero:"unset" show:"shown" doc:"With ~on~, mail waits if a next hop that a router names [refuses this node](delivery.md#circuit-breaker) or rejects every recipient. With ~off~, such 5xx replies bounce the mail, and deferrals are not retried early"`
}

// SettingsError is an error in Settings.
type SettingsError struct {
	// Path is the location of the error, such as "replies[0].match".
	Path, Message, Hint string
}

var defaultTable = sync.OnceValue(func() *Table {
	t, _ := New(Settings{}) // a test checks that the file has no errors
	return t
})

// Default returns the built-in table. All callers share it and must not modify the lists in its providers.
func Default() *Table { return defaultTable() }

// New builds the table for the given settings. It must not be used if any faults are returned.
func New(s Settings) (*Table, []SettingsError) {
	var base Settings
	if err := yaml.Unmarshal(builtInYAML(), &base); err != nil {
		panic("providers: table.yaml: " + err.Error())
	}
	b := builder{patterns: map[string]*regexp.Regexp{}}
	if !slices.Contains([]string{"", "all", "general", "none"}, s.Use) {
		b.addError("use", fmt.Sprintf("invalid value %q", s.Use), "use all, general or none")
	}
	b.checkChoice("circuit_breaker", s.CircuitBreaker, []string{"on", "off"})
	b.table.breakerOff = s.CircuitBreaker == "off"
	for i := range base.Providers {
		base.Providers[i].Off = s.Use == "general" || s.Use == "none"
	}
	for i := range base.Replies {
		base.Replies[i].Off = s.Use == "none"
	}
	b.addProviders(base.Providers, s.Providers)
	b.addRules(base.Replies, s.Replies)
	return &b.table, b.errs
}

// builder assembles a Table and collects errors.
type builder struct {
	table Table
	errs  []SettingsError
	// patterns holds the compiled expressions, which rules share.
	patterns map[string]*regexp.Regexp
}

func (b *builder) addError(path, message, hint string) {
	b.errs = append(b.errs, SettingsError{path, message, hint})
}

// checkName records an error if name is empty or a duplicate, and adds it to seen.
func (b *builder) checkName(path, name string, seen map[string]bool) {
	switch {
	case name == "":
		b.addError(path, "the key \"name\" is missing", "run \"quorumta site known\" to list the built-in names")
	case seen[name]:
		b.addError(path+".name", "the name "+name+" is used twice", "")
	}
	seen[name] = true
}

// providerName matches names that are safe in shared key-value keys and metric labels.
var providerName = lazyregexp.New(`^[a-z0-9][a-z0-9-]{0,39}$`)

// Others is the name for all hosts that belong to no provider.
const Others = "others"

// addProviders validates changes, merges them into the built-in providers and adds all to the table.
func (b *builder) addProviders(base, changes []Provider) {
	seen := map[string]bool{}
	for i, p := range changes {
		path := fmt.Sprintf("providers[%d]", i)
		b.checkName(path, p.Name, seen)
		if (p.Name != "" && !providerName.MatchString(p.Name)) || p.Name == Others {
			b.addError(path+".name", fmt.Sprintf("invalid provider name %q", p.Name),
				"use lowercase letters, digits and hyphens; the name "+Others+" is reserved")
		}
		p.Hosts = b.normalizeDomains(path+".hosts", p.Hosts)
		at := slices.IndexFunc(base, func(x Provider) bool { return x.Name == p.Name })
		switch {
		case at >= 0:
			base[at] = base[at].withOverrides(p)
		case len(p.Hosts) == 0:
			b.addError(path, "unknown provider "+p.Name+"; a new provider requires \"hosts\"",
				"add hosts: [mx.big.example], or use a name listed by \"quorumta site known\"")
		default:
			b.table.providers = append(b.table.providers, p)
		}
	}
	b.table.providers = append(b.table.providers, base...)
}

// normalizeDomains validates domain names and converts them to the form that hosts are compared with.
func (b *builder) normalizeDomains(path string, names []string) (domains []string) {
	for i, name := range names {
		domain := strings.ToLower(strings.Trim(strings.TrimPrefix(name, "*."), "."))
		if _, err := mail.ParseAddress("a@" + domain); err != nil {
			b.addError(fmt.Sprintf("%s[%d]", path, i), fmt.Sprintf("%q is not a domain", name),
				"use a name such as big.example, which also matches its subdomains")
		}
		domains = append(domains, domain)
	}
	return domains
}

// withOverrides returns p with the fields that are set in by, and with by's Off.
func (p Provider) withOverrides(overrides Provider) Provider {
	if len(overrides.Hosts) > 0 {
		p.Hosts = overrides.Hosts
	}
	if len(overrides.Sources) > 0 {
		p.Sources = overrides.Sources
	}
	p.Connections = cmp.Or(overrides.Connections, p.Connections)
	p.GrowsTo = cmp.Or(overrides.GrowsTo, p.GrowsTo)
	p.MessagesPerMinute = cmp.Or(overrides.MessagesPerMinute, p.MessagesPerMinute)
	p.MessagesPerConnection = cmp.Or(overrides.MessagesPerConnection, p.MessagesPerConnection)
	p.Off = overrides.Off
	return p
}

// addRules merges changes into the built-in reply rules and adds all to the table. It omits the unchanged rules
// of disabled providers.
func (b *builder) addRules(base, changes []Rule) {
	seen := map[string]bool{}
	paths := map[string]string{}
	for i, r := range changes {
		path := fmt.Sprintf("replies[%d]", i)
		b.checkName(path, r.Name, seen)
		at := slices.IndexFunc(base, func(x Rule) bool { return x.Name == r.Name })
		switch {
		case at >= 0:
			base[at] = base[at].withOverrides(r)
			paths[r.Name] = path
		case r.Match == "" || r.Meaning == "":
			b.addError(path, "unknown reply rule "+r.Name+"; a new rule requires \"match\" and \"means\"",
				"run \"quorumta site known\" to list the built-in names")
		default:
			b.addRule(path, r, true)
		}
	}
	for _, r := range base {
		off := func(p Provider) bool { return p.Name == r.Provider && p.Off }
		if path := paths[r.Name]; path != "" || !slices.ContainsFunc(b.table.providers, off) {
			b.addRule(cmp.Or(path, r.Name), r, path != "")
		}
	}
}

// withOverrides returns r with the fields that are set in by, and with by's Off. A new meaning resets the
// scope, the action and Temporary.
func (r Rule) withOverrides(overrides Rule) Rule {
	if overrides.Meaning != "" && overrides.Meaning != r.Meaning {
		r.Meaning = overrides.Meaning
		r.Scope = ""
		r.Action = ""
		r.Temporary = false
	}
	r.Scope = cmp.Or(overrides.Scope, r.Scope)
	r.Temporary = overrides.Temporary || r.Temporary
	r.Provider = cmp.Or(overrides.Provider, r.Provider)
	r.Action = cmp.Or(overrides.Action, r.Action)
	r.Note = cmp.Or(overrides.Note, r.Note)
	r.Match = cmp.Or(overrides.Match, r.Match)
	r.Also = cmp.Or(overrides.Also, r.Also)
	r.Unless = cmp.Or(overrides.Unless, r.Unless)
	r.Off = overrides.Off
	return r
}

// addRule validates and compiles a reply rule and adds it to the table, unless it is disabled.
func (b *builder) addRule(path string, r Rule, custom bool) {
	if r.Off {
		return
	}
	var meanings, actions, providers []string
	for _, m := range Meanings {
		meanings = append(meanings, string(m.Name))
	}
	for _, a := range Actions {
		actions = append(actions, string(a.Name))
	}
	for _, p := range b.table.providers {
		providers = append(providers, p.Name)
	}
	b.checkChoice(path+".means", string(r.Meaning), meanings)
	b.checkChoice(path+".do", string(r.Action), actions)
	b.checkChoice(path+".provider", r.Provider, providers)
	b.checkChoice(path+".scope", string(r.Scope), scopeNames)
	r.Scope = cmp.Or(r.Scope, defaultScope(r.Meaning))
	r.Action = cmp.Or(r.Action, defaultAction(r.Meaning, r.Scope))
	b.table.rules = append(b.table.rules, compiledRule{
		r, b.compilePattern(path+".match", r.Match), b.compilePattern(path+".also", r.Also), b.compilePattern(path+".unless", r.Unless), custom,
	})
}

// checkChoice records an error if value is set and is not in allowed.
func (b *builder) checkChoice(path, value string, allowed []string) {
	if value != "" && !slices.Contains(allowed, value) {
		b.addError(path, fmt.Sprintf("invalid value %q", value), "use one of "+strings.Join(allowed, ", "))
	}
}

// compilePattern compiles a case-insensitive regular expression. It returns nil for "", and records an error
// if it is invalid.
func (b *builder) compilePattern(path, expression string) *regexp.Regexp {
	if p := b.patterns[expression]; p != nil || expression == "" {
		return p
	}
	p, err := regexp.Compile("(?i)" + expression)
	if err != nil {
		b.addError(path, fmt.Sprintf("invalid reply pattern %q", expression), `use a regular expression such as '^421 .*too many'`)
	}
	b.patterns[expression] = p
	return p
}
