package providers

import (
	"regexp"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/mail"
)

// Scope is what a reply is about. It determines which other mail the reply may affect.
type Scope string

// The scopes.
const (
	ScopeRecipient  Scope = "recipient"
	ScopeMessage    Scope = "message"
	ScopeSender     Scope = "sender"
	ScopeConnection Scope = "connection"
	ScopeAccount    Scope = "account"
	ScopeIP         Scope = "ip"
)

// scopeNames lists the values that a rule's scope may have.
var scopeNames = []string{"recipient", "message", "sender", "connection", "account", "ip"}

// IsNarrow reports whether replies of this scope say nothing about other mail for the same destination.
func (s Scope) IsNarrow() bool { return s == ScopeRecipient || s == ScopeMessage || s == ScopeSender }

// Stage is the point in an SMTP session at which a reply arrived.
type Stage uint8

// The stages.
const (
	// AnyStage is for a reply without its command, such as one quoted in a bounce.
	AnyStage Stage = iota
	// AtSession is the greeting, EHLO, STARTTLS, AUTH, or a 421 reply that interrupts a transaction.
	AtSession
	AtMail
	// AtRcpt is RCPT, or an LMTP server's reply for one recipient.
	AtRcpt
	// AtData is DATA or the end of the content.
	AtData
)

// Source describes where a reply came from.
type Source struct {
	// Provider is the provider that operates the host, or "".
	Provider string
	// Relay is set if the operator configured the host, so that we may have an account there.
	Relay bool
	// Login is the user name with which we log in to the host, or "".
	Login string
	Stage Stage
}

// Class is the classification of a negative reply. Retries, throttling, failover, suppression and warm-up all
// act on it. The zero Class stands for a positive reply or none.
type Class struct {
	// Rule is the rule that matched, or nil. It must not be modified.
	Rule *Rule `json:"Rule"`
	// Meaning and Action are "" if the reply is not recognized.
	Meaning Meaning `json:"Meaning"`
	Scope   Scope   `json:"Scope"`
	Action  Action  `json:"Action"`
	// Temporary is set for a 4xx reply, and for a 5xx reply that reports a limit that will pass.
	Temporary bool `json:"Temporary"`
	// Custom is set if the administrator has added or changed Rule.
	Custom bool `json:"Custom"`
}

// IsDestinationLimit reports whether the reply is about a limit on all of our mail to the destination. The message itself is
// acceptable, and can be sent as soon as the limit allows.
func (c Class) IsDestinationLimit() bool {
	return c.Temporary && !c.Scope.IsNarrow() && c.Action != Wait && c.Action != Retry &&
		slices.Contains([]Meaning{TooFast, Quota, TooManyConnections, TooManyMessages}, c.Meaning)
}

// BlamesUs reports whether the host objects to us or to the content of our mail, as opposed to a problem with
// one address or with the host.
func (c Class) BlamesUs() bool {
	return c.Scope != ScopeRecipient && c.Scope != ScopeSender && slices.Contains([]Meaning{TooFast, Reputation, Listed, Policy}, c.Meaning)
}

// BlamesSubmitter reports whether the reply counts against the submitter of the message: it is about the
// message or one of its addresses, and reports neither a sending limit nor a problem of the host. That is
// assumed of a failure without a reply.
func (c Class) BlamesSubmitter() bool {
	switch c.Meaning {
	case TooFast, Quota, TooManyRecipients, Later:
		return false
	case Trouble:
		return c.Scope == ScopeRecipient
	}
	return c.Scope == "" || c.Scope.IsNarrow()
}

// RejectsRecipient reports whether the reply is recognized as being about the recipient, so that it would be the
// same by any route.
func (c Class) RejectsRecipient() bool { return c.Meaning != "" && c.Scope == ScopeRecipient }

// Classify returns the classification of a reply: by the first rule that matches, or else by its status code.
// An unrecognized reply gets the narrowest scope that its stage allows.
func (t *Table) Classify(from Source, r mail.Reply) Class {
	if !r.Transient() && !r.Permanent() {
		return Class{}
	}
	c := Class{Scope: ScopeRecipient, Temporary: r.Transient()}
	if rule := t.findRule(from, r); rule != nil {
		c.Rule = &rule.Rule
		c.Custom = rule.custom
		c.Meaning = c.Rule.Meaning
		c.Scope = c.Rule.Scope
		c.Action = c.Rule.Action
		c.Temporary = c.Temporary || (c.Rule.Temporary && c.Action != GiveUp && c.Action != Suppress)
	} else {
		c.Meaning = t.meaningOfCode(from.Stage, r)
		if c.Meaning != "" {
			c.Scope = defaultScope(c.Meaning)
			c.Action = defaultAction(c.Meaning, c.Scope)
		}
	}
	c = c.attributeLimit(from, r).adjustTo(from)
	if c.Action != "" {
		c.Action = c.Action.forReplyClass(!c.Temporary)
	}
	return c
}

// findRule returns the first rule that matches r, or nil.
func (t *Table) findRule(from Source, r mail.Reply) *compiledRule {
	line := Normalize(r)
	var lastFailedPattern *regexp.Regexp // consecutive rules can share a costly pattern
	for i := range t.rules {
		c := &t.rules[i]
		// At a host where we have no account, a quota is the recipient's.
		if (c.Provider != "" && c.Provider != from.Provider) || (c.Meaning == Quota && !from.Relay) || c.match == lastFailedPattern {
			continue
		}
		switch {
		case !c.match.MatchString(line):
			lastFailedPattern = c.match
		case (c.also == nil || c.also.MatchString(line)) && (c.unless == nil || !c.unless.MatchString(line)):
			return c
		}
	}
	return nil
}

// meaningOfCode returns the meanings that delivery relies on even if the rules are disabled, or "". See RFC 3463
// and RFC 5321, section 4.5.3.1.10.
func (t *Table) meaningOfCode(stage Stage, r mail.Reply) Meaning {
	// detail is the enhanced code without its class, such as "2.2" for 4.2.2.
	_, detail, _ := strings.Cut(r.Enhanced, ".")
	switch {
	case detail == "2.2":
		return MailboxFull
	case detail == "5.3", detail == "" && stage == AtRcpt && (r.Code == 452 || r.Code == 552):
		return TooManyRecipients
	case r.Enhanced == "5.1.1" && !slices.ContainsFunc(t.rules, func(c compiledRule) bool { return c.Meaning == NoSuchAddress }):
		// If there are such rules, they have found that the text contradicts the code.
		if !contradictsMissingMailbox.MatchString(Normalize(r)) {
			return NoSuchAddress
		}
	}
	return ""
}

var (
	// contradictsMissingMailbox is notMailbox in compiled form.
	contradictsMissingMailbox = lazyregexp.New("(?i)" + notMailbox)
	// namesSender matches a reply that explicitly attributes a limit to the envelope. Rspamd names the limit.
	namesSender = lazyregexp.New(`(?i)sender address|\b(this|per|each|envelope)[ -]sender|from address|ratelimit "(from|sender|to|rcpt|bounce)`)
	// namesUser matches a reply that attributes a limit to a mail address.
	namesUser = lazyregexp.New(`(?i)\b(user|sender) <?@`)
	// bareRate matches a reply that reports a rate limit without any hint of whose it is.
	bareRate = lazyregexp.New(`(?i)^4\d\d (4\.\d+\.\d+ )?(error: )?rate.?limit(ed| exceeded| reached| hit)?\W*((please )?(try|retry)( again)? later\W*)?$`)
)

// attributeLimit decides whose limit a reply reports if the wording leaves that open. A host counts the mail of
// a client that has logged in against its account, and calls that account the user, sender or domain. It leaves
// alone the rules that the operator has added or given another action.
func (c Class) attributeLimit(from Source, r mail.Reply) Class {
	if c.Rule == nil {
		return c
	}
	loggedIn := from.Relay && from.Login != ""
	account := Class{Rule: c.Rule, Meaning: c.Meaning, Scope: ScopeAccount, Action: Slow, Temporary: true}
	switch name := c.Rule.Name; {
	case !loggedIn:
		// In reply to RCPT, the limit may be that of one mailbox.
		if name == "rate" && c.Action == Slow && from.Stage == AtRcpt && bareRate.MatchString(Normalize(r)) {
			c.Scope = ScopeMessage
			c.Action = Wait
		}
	case name == "mailbox-full" && c.Action == Retry && from.Stage == AtMail: // the host has seen no recipient yet
		account.Meaning = Quota
		return account
	case c.Action == Wait && (name == "sender-quota" || name == "sender-rate" || name == "address-rate"):
		mayBeRecipient := name == "address-rate" && from.Stage == AtRcpt
		line := Normalize(r)
		oneSender := namesSender.MatchString(line) || (strings.Contains(from.Login, "@") && namesUser.MatchString(line))
		if !mayBeRecipient && (namesAddress(r, from.Login) || !oneSender) {
			return account
		}
		c.Temporary = true
	}
	return c
}

// namesAddress reports whether the reply contains the mail address.
func namesAddress(r mail.Reply, address string) bool {
	return slices.ContainsFunc(plainAddress.FindAllString(r.Text, -1), func(found string) bool {
		return strings.EqualFold(strings.Trim(found, `.'"[]`), address)
	})
}

// NamesOnlySender reports whether the reply contains the sender's address but not the recipient's. Hosts that
// verify the sender often reject it in reply to RCPT, in the words that they use for a missing recipient.
func NamesOnlySender(r mail.Reply, sender, rcpt mail.Address) bool {
	names := func(a mail.Address) bool { return namesAddress(r, a.String()) || namesAddress(r, a.ToASCII().String()) }
	return names(sender) && !names(rcpt)
}

// adjustTo corrects a scope that is impossible for the source of the reply.
func (c Class) adjustTo(from Source) Class {
	switch {
	case c.Scope == ScopeAccount && !from.Relay: // the host knows us only by our address
		c.Scope = ScopeIP
	case from.Stage == AtSession && (c.Scope == ScopeMessage || (c.Scope == ScopeRecipient && c.Meaning != MailboxBusy && c.Meaning != MailboxFull)):
		c.Scope = ScopeConnection
	case c.Scope != ScopeRecipient: // the remaining corrections apply only to ScopeRecipient
	case from.Stage == AtMail && c.Meaning != "": // the only address that the host has seen is the sender's
		c.Scope = ScopeSender
	case from.Stage == AtMail || from.Stage == AtData: // the reply does not say which recipient
		c.Scope = ScopeMessage
	}
	if c.Action == Suppress && c.Scope != ScopeRecipient {
		c.Action = GiveUp
	}
	return c
}
