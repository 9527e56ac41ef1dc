package lint

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/applications"
)

// entryClient is one of the networks, users or API keys that identify an application.
type entryClient struct {
	description string
	mail        policy.MailClass
	isUser      bool
}

// clientsOf returns the clients of an entry. One that lists none has only an API key.
func clientsOf(e *applications.Entry) (all []entryClient) {
	add := func(description, login string, class policy.MailClass) {
		class.Values = map[string]string{"message.application": e.Name, "client.login": login}
		all = append(all, entryClient{description: description, mail: class})
	}
	for _, network := range e.Networks {
		add(strings.TrimSuffix(network.String(), fmt.Sprint("/", network.Addr().BitLen())), "", policy.MailClass{Network: network})
	}
	for _, name := range e.NamedNetworks {
		add("nets."+name, "", policy.MailClass{NamedNetwork: name})
	}
	for _, user := range e.Users {
		add("user "+user, mail.FoldLogin(user), policy.MailClass{})
		all[len(all)-1].isUser = true
	}
	if len(all) == 0 {
		add("its API key", e.Name, policy.MailClass{})
	}
	return all
}

// withValues returns a copy of class in which only the variables that edit leaves are known.
func withValues(class policy.MailClass, edit func(values map[string]string)) *policy.MailClass {
	class.Values = maps.Clone(class.Values)
	edit(class.Values)
	return &class
}

// decidingRule is a rule that can end its stage.
type decidingRule struct {
	*value.Rule
	condition *policy.Analysis
	// refuses is set if it stops all mail that it matches. isInbound is set if it accepts certain recipients from anyone.
	refuses, isInbound bool
}

// refusal is the rule that stops a class of mail.
type refusal struct {
	// rule is nil if there is none.
	rule  *decidingRule
	stage string
	// exception describes the part of the mail that is stopped, if that is not all of it. Otherwise it is "".
	exception string
}

// entryCheck finds the applications that a rule shuts out.
type entryCheck struct {
	file *config.File
	// stages holds the deciding rules of each stage, up to the last one that refuses mail.
	stages [][]decidingRule
	// usersSkipRules is set if a user can only be a system account on the implicit listener of the sendmail command, which
	// runs no recipient rules.
	usersSkipRules bool
}

// contentStage is the index of policy.content in the result of stagesOf.
const contentStage = 2

// newEntryCheck prepares the rules of f.
func newEntryCheck(f *config.File, analyzer *policy.Analyzer) *entryCheck {
	c := &entryCheck{file: f}
	c.usersSkipRules = len(f.Logins) == 0 && !slices.ContainsFunc(f.Listeners, func(l value.Listener) bool { return l.IsUnixSocket() })
	for _, s := range stagesOf(f) {
		var deciding []decidingRule
		end := 0
		for i := range s.rules {
			r := &s.rules[i]
			if r.DryRun || r.Greylist > 0 || r.Action+r.Verdict == "" || (r.Final != nil && !*r.Final && r.Action == "accept") {
				continue
			}
			d := decidingRule{Rule: r, condition: analyzer.Analyze(r.If), refuses: r.Action == "reject" || r.Action == "defer"}
			d.isInbound = s.path == "policy.rcpt" && r.Action == "accept" && d.condition.Uses("rcpt") &&
				d.condition.UsesOnly("rcpt", "lists", "lookups", "hostnames")
			deciding = append(deciding, d)
			if d.refuses {
				end = len(deciding)
			}
		}
		c.stages = append(c.stages, deciding[:end])
	}
	return c
}

// applicationFindings returns the entries of applications whose mail a rule is certain to stop.
func applicationFindings(f *config.File, analyzer *policy.Analyzer) (all []strict.Finding) {
	entries := f.ApplicationSet().Entries()
	if len(entries) == 0 {
		return nil
	}
	c := newEntryCheck(f, analyzer)
	for i, e := range entries {
		if message, isDefect := c.checkEntry(e, f.Applications[i].Senders); message != "" {
			all = append(all, conditionFinding(f, entryPath("applications", i), "shut out", message, isDefect))
		}
	}
	return all
}

// checkEntry returns a message if rules stop all mail of an application, or of some of its clients. senders is its
// setting of that name.
func (c *entryCheck) checkEntry(e *applications.Entry, senders []string) (message string, isDefect bool) {
	clients := slices.DeleteFunc(clientsOf(e), func(client entryClient) bool {
		return client.isUser && c.usersSkipRules && findRefusalIn(c.stages[contentStage], &client.mail).rule == nil
	})
	var first refusal
	var blocked []string
	isCertain := true
	for _, client := range clients {
		found := c.findRefusal(&client.mail)
		if found.rule == nil {
			continue
		}
		// The clients in a network may log in, and a rule may be there to make them.
		if client.mail.Values["client.login"] == "" && len(c.file.Logins) > 0 {
			anyLogin := c.findRefusal(withValues(client.mail, func(values map[string]string) { delete(values, "client.login") }))
			if anyLogin.rule == nil && found.rule.condition.Uses("client.login") {
				continue
			}
			isCertain = isCertain && (anyLogin.rule != nil || e.Sandbox == nil)
		}
		if first.rule == nil || found.exception != "" {
			first = found
		}
		blocked = append(blocked, client.description)
	}
	if len(blocked) < len(clients) {
		if found := c.findSenderRefusal(e, clients, senders); found.rule != nil {
			return describeRefusal(e, found, "the mail of all its senders", true)
		}
	}
	switch len(blocked) {
	case 0:
		return "", false
	case len(clients):
		return describeRefusal(e, first, "all its mail", isCertain)
	}
	return describeRefusal(e, first, "all its mail from "+blocked[0], false)
}

// maxSenderCombinations limits the pairs of a client and a sender that are tried for one entry.
const maxSenderCombinations = 1000

// findSenderRefusal returns a refusal if rules stop the mail of every sender that an entry lists.
func (c *entryCheck) findSenderRefusal(e *applications.Entry, clients []entryClient, senders []string) (found refusal) {
	if e.Senders == nil || len(clients)*len(senders) > maxSenderCombinations {
		return refusal{}
	}
	for _, item := range senders {
		item = mail.Fold(item)
		domain := item[strings.LastIndexByte(item, '@')+1:]
		if !strings.Contains(domain, ".") || strings.ContainsAny(item, "<*") || domain[0] == '.' || c.file.Env().IsHostname(domain) {
			return refusal{} // it stands for several domains
		}
		for _, client := range clients {
			found = c.findRefusal(withValues(client.mail, func(values map[string]string) {
				if values["client.login"] == "" && len(c.file.Logins) > 0 {
					delete(values, "client.login")
				}
				values["sender.domain"] = domain
				if strings.Index(item, "@") > 0 {
					values["sender"] = item
				}
			}))
			if found.rule == nil || found.exception != "" {
				return refusal{}
			}
		}
	}
	return found
}

// findRefusal returns the rule that stops all mail of a class, if no earlier rule can let it in.
func (c *entryCheck) findRefusal(class *policy.MailClass) refusal {
	for i, s := range stagesOf(c.file) {
		known := class
		if s.path == "policy.connect" { // it knows only the address
			known = &policy.MailClass{Network: class.Network, NamedNetwork: class.NamedNetwork}
		}
		if found := findRefusalIn(c.stages[i], known); found.rule != nil {
			found.stage = s.path
			return found
		}
	}
	return refusal{}
}

// findRefusalIn implements findRefusal for one stage.
func findRefusalIn(stage []decidingRule, class *policy.MailClass) (found refusal) {
	var denial refusal
	admitsOthers := false
	for i := range stage {
		r := &stage[i]
		switch result := r.condition.EvalClass(class); {
		case result == policy.Never:
			admitsOthers = admitsOthers || r.Action == "accept"
		case r.refuses && result == policy.Always:
			found.rule = r
			return found
		case r.refuses:
			if denial.rule == nil && (admitsOthers || r.condition.Uses("client")) && r.deniesRelaying(class) {
				denial = refusal{rule: r, exception: " for other domains than your own"}
			}
		case r.isInbound:
			found.exception = " that rule " + r.Name + " does not accept"
		default:
			return denial
		}
	}
	return denial
}

// deniesRelaying reports whether r stops the mail of a class for every domain that it does not list. A rule that names
// applications is taken to restrict them on purpose.
func (r *decidingRule) deniesRelaying(class *policy.MailClass) bool {
	return !r.condition.Uses("message.application") && r.condition.Eval(func(test *policy.Analysis) policy.Truth {
		if test.Uses("rcpt.domain") && test.UsesOnly("rcpt.domain", "lists", "lookups", "hostname", "hostnames") && !strings.HasPrefix(test.Text, "dns.") {
			return evalUnlisted(test)
		}
		return test.EvalClass(class)
	}) == policy.Always
}

// describeRefusal returns the message that a rule stops some mail of an application. isComplete is set if that is
// certain to be all of it.
func describeRefusal(e *applications.Entry, found refusal, mailText string, isComplete bool) (message string, isDefect bool) {
	r := found.rule
	advice := `add "&& !(message.application in applications)" to its condition, or remove the entry`
	switch {
	case found.stage == "policy.connect":
		advice = "exempt its clients in that rule, or remove them from the entry"
	case r.condition.IsTrue() && found.stage == "policy.rcpt":
		advice = "remove that rule, since mail that no rule or entry accepts is rejected anyway"
	case r.condition.Uses("message.application"):
		advice = "change that rule, or remove the entry"
	}
	message = fmt.Sprintf("application %s is shut out, because rule %s in %s %ss %s; %s",
		e.Name, r.Name, found.stage, r.Action, mailText+found.exception, advice)
	return message, isComplete && found.exception == ""
}

// mayMatchEntry reports whether a condition can be true for the mail of a declared application.
func mayMatchEntry(entries []*applications.Entry, condition *policy.Analysis) bool {
	return slices.ContainsFunc(entries, func(e *applications.Entry) bool {
		return slices.ContainsFunc(clientsOf(e), func(c entryClient) bool { return condition.EvalClass(&c.mail) != policy.Never })
	})
}

// FindWidenedApplications warns about the networks of an application in next that contain one of its networks in previous.
// No recent mail shows the effect of such a change.
func FindWidenedApplications(previous, next *config.File) (found []strict.Finding) {
	before := map[string][]netip.Prefix{}
	for _, e := range previous.ApplicationSet().Entries() {
		before[e.Name] = networksOf(previous, e)
	}
	for i, e := range next.ApplicationSet().Entries() {
		added := map[netip.Prefix]bool{}
		for _, network := range networksOf(next, e) {
			added[network] = true
		}
		for _, network := range before[e.Name] {
			delete(added, network)
		}
		for _, old := range before[e.Name] {
			for bits := range old.Bits() {
				if wider := netip.PrefixFrom(old.Addr(), bits).Masked(); added[wider] {
					message := fmt.Sprintf("this change widens application %s from %s to %s, so every client in that network can relay as %[1]s", e.Name, old, wider)
					found = append(found, next.FindingAt(entryPath("applications", i)+".clients", message))
					delete(added, wider)
				}
			}
		}
	}
	return found
}

// networksOf returns the networks of an entry that the configuration lists itself.
func networksOf(f *config.File, e *applications.Entry) []netip.Prefix {
	all := slices.Clone(e.Networks)
	for _, name := range e.NamedNetworks {
		for _, network := range f.Nets[name].List {
			all = append(all, netip.Prefix(network).Masked())
		}
	}
	return all
}
