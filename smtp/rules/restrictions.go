package rules

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"quorumta/mail"
	"quorumta/policy"
)

// Restrictions evaluates the Postfix restrictions that access tables and policy services can return instead of
// an action. It is safe for concurrent use.
type Restrictions struct {
	env    *policy.Env
	groups []string

	mu       sync.Mutex
	compiled map[string]*policy.Condition
}

// NewRestrictions returns the Restrictions for a stage whose expressions can use the given variable groups.
func NewRestrictions(env *policy.Env, groups []string) *Restrictions {
	return &Restrictions{env: env, groups: groups, compiled: map[string]*policy.Condition{}}
}

// maxCompiled limits the cache of compiled conditions. Tables use few.
const maxCompiled = 1000

// restriction rejects mail that matches If. A %s in If stands for the restriction's argument.
type restriction struct {
	If    string
	Reply mail.Reply
}

// newReply returns a reply with the given codes and text.
func newReply(code int, enhanced, text string) mail.Reply {
	return mail.Reply{Code: code, Enhanced: enhanced, Text: text}
}

const blocklistedText = "Rejected: listed on a DNS blocklist"

// restrictions maps each name to its condition and its reply, with Postfix's default codes.
var restrictions = map[string]restriction{
	"reject_unknown_sender_domain":    {`!dns.takes_mail(sender.domain)`, newReply(450, "4.1.8", "Sender domain does not accept mail")},
	"reject_unknown_recipient_domain": {`!dns.takes_mail(rcpt.domain)`, newReply(450, "4.1.2", "Recipient domain does not accept mail")},
	"reject_unknown_client_hostname":  {`client.name == ""`, newReply(450, "4.7.25", "Client address has no verified reverse DNS name")},
	"reject_unknown_helo_hostname":    {`!client.helo.startsWith("[") && !dns.takes_mail(client.helo)`, newReply(450, "4.7.1", "HELO host name not found")},
	"reject_non_fqdn_sender": {
		`sender.address != "" && !sender.domain.contains(".")`, newReply(504, "5.5.2", "Sender address must have a fully qualified domain"),
	},
	"reject_non_fqdn_recipient":     {`!rcpt.domain.contains(".")`, newReply(504, "5.5.2", "Recipient address must have a fully qualified domain")},
	"reject_non_fqdn_helo_hostname": {`!client.helo.contains(".")`, newReply(504, "5.5.2", "HELO requires a fully qualified host name")},
	"reject_invalid_helo_hostname": {
		`!client.helo.matches("^([A-Za-z0-9_]([A-Za-z0-9_-]*[A-Za-z0-9_])?([.]|$))+$|^[[].*[]]$")`, newReply(501, "5.5.2", "Invalid HELO host name"),
	},
	"reject_unlisted_recipient":   {`!rcpt.known`, newReply(550, "5.1.1", "No such user")},
	"reject_unverified_recipient": {`!rcpt.verified`, newReply(450, "4.1.1", "Recipient address verification failed")},
	"reject_unverified_sender":    {`!sender.verified`, newReply(450, "4.1.7", "Sender address verification failed")},
	"reject_plaintext_session":    {`!client.tls`, newReply(450, "4.7.1", "TLS is required")},
	"reject_rbl_client":           {`dnsbl(%s, client.ip) != ""`, newReply(554, "5.7.1", blocklistedText)},
	"reject_rhsbl_sender":         {`dnsbl(%s, sender.domain) != ""`, newReply(554, "5.7.1", blocklistedText)},
	"reject_rhsbl_recipient":      {`dnsbl(%s, rcpt.domain) != ""`, newReply(554, "5.7.1", blocklistedText)},
	"reject_rhsbl_helo":           {`dnsbl(%s, client.helo) != ""`, newReply(554, "5.7.1", blocklistedText)},
	"reject_rhsbl_client":         {`dnsbl(%s, client.name) != ""`, newReply(554, "5.7.1", blocklistedText)},
	"reject_rhsbl_reverse_client": {`dnsbl(%s, client.name) != ""`, newReply(554, "5.7.1", blocklistedText)},
	// No-ops: relaying is denied by default, and the protocol layer handles pipelining.
	"reject_unauth_destination": {}, "defer_unauth_destination": {}, "reject_unauth_pipelining": {},
}

// permitConditions maps each permit restriction to the condition that skips the remaining ones. Like OK, they do not
// allow relaying.
var permitConditions = map[string]string{
	"permit": "true", "permit_sasl_authenticated": `client.login != ""`, "permit_tls_all_clientcerts": `client.certificate != ""`,
}

// apply evaluates the restrictions in words until one decides, and stores the result in a.
func (rs *Restrictions) apply(rule string, words []string, input *policy.Input, result *ruleResult) error {
	dryRun := false
	for i := 0; i < len(words); i++ {
		word := strings.ToLower(words[i])
		argument := ""
		last := i == len(words)-1
		if takesArgument(word) && !last {
			i++
			argument = words[i]
		}
		if word == "warn_if_reject" {
			dryRun = true
			continue
		}
		x, ends, err := rs.evalRestriction(word, argument, last, input, result)
		switch {
		case err != nil:
			return err
		case ends:
			return nil
		case x.Verdict != "" && dryRun:
			result.logText = "would have rejected: " + x.Reply.String()
			result.warn = true
		case x.Verdict != "":
			result.setVerdict(rule, &x)
			return nil
		}
		dryRun = false
	}
	return nil
}

// evalRestriction evaluates one restriction. It returns an action, or ends if the remaining restrictions are
// to be skipped.
func (rs *Restrictions) evalRestriction(word, argument string, last bool, input *policy.Input, result *ruleResult) (x policy.Action, ends bool, err error) {
	if isAction(word) {
		x, err = policy.ParseAction(word)
		return x, false, err
	}
	if word == "sleep" {
		seconds, err := strconv.Atoi(argument)
		result.delay = min(result.delay+time.Duration(max(0, seconds))*time.Second, MaxDelay)
		return x, false, err
	}
	if expr, ok := permitConditions[word]; ok {
		ends, err = rs.evalCondition(expr, input)
		return x, ends, err
	}
	r, ok := restrictions[word]
	switch {
	case strings.HasPrefix(word, "permit") && last:
		return x, true, nil // mail continues with the next rule whether or not it matches
	case !ok || rs == nil:
		return x, false, unsupportedRestriction(word)
	case r.If == "":
		return x, false, nil
	}
	matches, err := rs.evalCondition(strings.Replace(r.If, "%s", strconv.Quote(argument), 1), input)
	if matches {
		x.Verdict = string(policy.Reject)
		x.Reply = r.Reply
		if r.Reply.Code < 500 {
			x.Verdict = string(policy.Defer)
		}
	}
	return x, false, err
}

// evalCondition evaluates expr, compiling and caching it on first use.
func (rs *Restrictions) evalCondition(expr string, input *policy.Input) (bool, error) {
	if rs == nil {
		return false, fmt.Errorf("the restriction's condition %q cannot be evaluated at this stage of the SMTP session", expr)
	}
	rs.mu.Lock()
	c := rs.compiled[expr]
	rs.mu.Unlock()
	if c == nil {
		var err error
		c, err = rs.env.Condition(expr, rs.groups...)
		if err != nil {
			return false, fmt.Errorf("a restriction in a table cannot be evaluated at this stage of the SMTP session: %w", err)
		}
		rs.mu.Lock()
		if len(rs.compiled) < maxCompiled {
			rs.compiled[expr] = c
		}
		rs.mu.Unlock()
	}
	return c.Eval(input)
}

// checkRestrictions returns an error for the first of the words that apply does not support.
func checkRestrictions(words []string) error {
	for i := 0; i < len(words); i++ {
		word := strings.ToLower(words[i])
		_, known := restrictions[word]
		switch {
		case takesArgument(word):
			i++
		case known, isAction(word), word == "warn_if_reject", permitConditions[word] != "":
		case !strings.HasPrefix(word, "permit") || i < len(words)-1:
			return unsupportedRestriction(word)
		}
	}
	return nil
}

// takesArgument reports whether the next word belongs to a restriction.
func takesArgument(word string) bool {
	return word == "sleep" || strings.Contains(restrictions[word].If, "%s")
}

// isAction reports whether a restriction is also an action of access tables.
func isAction(word string) bool {
	return word == "reject" || word == "defer" || word == "defer_if_permit" || word == "defer_if_reject"
}

// unsupportedRestriction returns the error for an unknown word.
func unsupportedRestriction(word string) error {
	return fmt.Errorf("the restriction %q is not supported in a table; write a policy rule instead", word)
}
