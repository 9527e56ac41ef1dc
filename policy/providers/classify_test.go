package providers

import (
	"strings"
	"testing"
)

// ruleName returns the name of the rule behind c, or "".
func ruleName(c Class) string {
	if c.Rule == nil {
		return ""
	}
	return c.Rule.Name
}

func TestScopes(t *testing.T) {
	all := table(t, Settings{})
	rcpt, data, mx := Source{Relay: true, Stage: AtRcpt}, Source{Relay: true, Stage: AtData}, Source{Stage: AtRcpt}
	for _, c := range []struct {
		from    Source
		scope   Scope
		do      Action
		replies string
	}{
		{rcpt, ScopeRecipient, Suppress, `550 5.1.1 <a@b.example>: Recipient address rejected: User unknown in relay recipient table
			550 No such user here
			550 Unrouteable address
			550 5.2.1 The email account that you tried to reach is disabled.
			550 5.1.10 RESOLVER.ADR.RecipientNotFound; Recipient not found by SMTP address lookup`},
		{rcpt, ScopeRecipient, GiveUp, `552 5.2.2 Quota exceeded (mailbox for user is full)
			550 5.2.1 The user you are trying to contact is receiving mail at a rate that prevents additional messages
			550 5.1.0 Address rejected.`},
		{rcpt, ScopeRecipient, Retry, `450 4.7.1 Rate limit exceeded for this recipient
			450 Mailbox busy, slow down
			450 4.2.1 The user has exceeded the daily limit`},
		{rcpt, ScopeRecipient, "", `550 no
			550 5.1.1 Access denied
			550 5.1.1 Not accepted because of the preferences of the user`},
		{data, ScopeMessage, "", "554 no"},
		{data, ScopeMessage, GiveUp, "550 5.1.1 User unknown"},
		{Source{Stage: AtSession}, ScopeConnection, "", "554 no"},
		{Source{Stage: AtMail}, ScopeSender, GiveUp, "550 5.1.1 User unknown"},
		{rcpt, ScopeMessage, Wait, "450 4.7.1 <a@b.example>: Recipient address rejected: Rate limit reached"},
		{rcpt, ScopeSender, Wait, `450 4.7.1 <a@b.example>: Sender address rejected: rate limit exceeded
			451 4.7.1 Ratelimit "from" exceeded
			450 4.7.1 Too many messages from this sender, slow down
			550 5.4.5 Daily SMTP relay limit exceeded for user.
			554 5.7.1 <a@b.example>: Sender address rejected: daily quota exceeded`},
		{rcpt, ScopeSender, GiveUp, `550 5.1.0 <a@b.example>: Sender address rejected: User unknown in virtual mailbox table
			501 5.1.0 Invalid Sender
			550 Sender verify failed
			554 5.2.252 SendAsDenied; a@b.example not allowed to send as c@d.example`},
		{data, ScopeAccount, Slow, `550 5.4.5 Daily user sending quota exceeded.
			550 5.7.1 Daily SMTP relay limit exceeded for customer.
			554 5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException; the sender's submission quota was exceeded
			550 5.2.251 Sender throttled due to continuous mailbox full errors.
			550 5.2.252 Sender throttled due to continuous send as denied errors.
			550 5.2.253 Sender throttled due to continuous invalid license errors.
			550 5.2.254 Sender throttled due to continuous too many recipients errors.
			550 5.2.255 Sender throttled due to continuous invalid recipients errors.
			454 Throttling failure: Daily message quota exceeded.
			554 5.7.0 The limit on the number of outgoing messages was exceeded
			554 5.7.1 Data command rejected: only 25 messages per day
			450 Your account has reached its email quota
			550 Message quota exceeded
			550 User has exceeded its 24-hour sending limit.
			451 Authentication failed: Maximum credits exceeded
			454 Throttling failure: Maximum sending rate exceeded.
			550 5.7.0 Too many emails per second`},
		{mx, ScopeRecipient, "", "550 Daily limit exceeded"},
		{rcpt, ScopeAccount, GiveUp, `530 Authentication required
			550 relay not permitted
			550 5.1.1 Relaying denied
			550 Your account has been disabled`},
		{mx, ScopeIP, GiveUp, `550 relay not permitted
			550 5.1.1 192.0.2.1 has sent to too many recipients this hour
			554 5.7.1 Client host rejected: cannot find your reverse hostname`},
		{mx, ScopeIP, OtherAddress, `554 5.7.1 This IP is blocked for now: too many invalid recipients
			550 5.1.1 Client host [192.0.2.1] blocked using zen.spamhaus.org`},
		{data, ScopeConnection, FewerConnections, `432 4.3.2 STOREDRV.ClientSubmit; sender thread limit exceeded
			554 Too many concurrent connections
			421 Too many connections from address 192.0.2.1`},
		{data, ScopeConnection, NewConnection, `552 Too many messages in this session
			421 4.4.1 Connection timed out. Total session duration: 00:10:00`},
	} {
		for line := range strings.Lines(c.replies) {
			reply, _ := ParseReply(line)
			if got := all.Classify(c.from, reply); got.Scope != c.scope || got.Action != c.do {
				t.Errorf("Classify(%+v, %s) = %s and %q by rule %q, want %s and %q", c.from, reply, got.Scope, got.Action, ruleName(got), c.scope, c.do)
			}
		}
	}
}

func TestBuiltInRulesStayWithinTheirScope(t *testing.T) {
	for _, r := range table(t, Settings{}).Rules() {
		wide := r.Action != Retry && r.Action != Wait && r.Action != GiveUp && r.Action != Suppress
		if wide && r.Scope.IsNarrow() || r.Action == Suppress && r.Scope != ScopeRecipient || r.Action == OtherAddress && r.Scope != ScopeIP {
			t.Errorf("rule %s has the action %s in scope %s", r.Name, r.Action, r.Scope)
		}
	}
}

func TestSettingsChangeScopeAndPermanence(t *testing.T) {
	for _, c := range []struct {
		settings  Settings
		reply     string
		do        Action
		temporary bool
	}{
		{Settings{Replies: []Rule{{Name: "rate", Scope: ScopeSender}}}, "450 rate limit exceeded", Wait, true},
		{Settings{Replies: []Rule{{Name: "mine", Match: "E17", Meaning: Quota, Temporary: true}}}, "550 E17", Slow, true},
		{Settings{Replies: []Rule{{Name: "account-quota", Action: GiveUp}}}, "550 daily quota exceeded", GiveUp, false},
		{Settings{Use: "none"}, "550 5.1.1 no", Suppress, false},
	} {
		reply, _ := ParseReply(c.reply)
		if got := table(t, c.settings).Classify(Source{Relay: true}, reply); got.Action != c.do || got.Temporary != c.temporary {
			t.Errorf("with %+v, Classify(%s) = %+v, want action %s and temporary %t", c.settings, reply, got, c.do, c.temporary)
		}
	}
}

// The expected scopes are model-labelled.
func TestProviderRepliesKeepTheirScope(t *testing.T) {
	all := table(t, Settings{})
	for _, c := range []struct {
		from  Source
		scope Scope
		do    Action
		reply string
	}{
		{
			Source{Provider: "apple", Stage: AtSession}, ScopeRecipient, Retry,
			"421 4.7.1 Messages to a@b.example deferred due to excessive volume. Try again later",
		},
		{Source{Stage: AtSession}, ScopeRecipient, Retry, "421 4.7.0 Too many messages to <a@b.example>, try again later"},
		{Source{Provider: "apple", Stage: AtSession}, ScopeIP, Slow, "421 4.7.1 Messages from 192.0.2.1 deferred due to excessive volume"},
		{Source{Provider: "gmail", Relay: true, Stage: AtRcpt}, ScopeAccount, Slow, "450 4.2.1 Peak SMTP relay limit exceeded for this customer"},
		{Source{Relay: true, Stage: AtRcpt}, ScopeAccount, Slow, "450 4.2.1 Peak SMTP relay limit exceeded for customer"},
		{Source{Provider: "microsoft", Stage: AtRcpt}, ScopeIP, Slow, "451 4.7.850 Access denied, please try again later"},
		{
			Source{Provider: "microsoft", Stage: AtRcpt}, ScopeRecipient, GiveUp,
			"550 5.7.703 Messages to a@b.example are blocked by your organization using Tenant Allow Block List",
		},
		{Source{Provider: "microsoft", Stage: AtRcpt}, ScopeRecipient, Suppress, "550 5.7.504 a@b.example: Recipient address rejected: Access denied"},
		{Source{Provider: "yahoo", Stage: AtSession}, ScopeIP, Pause, "421 [TSS04] Messages from 192.0.2.1 temporarily deferred"},
		{Source{Provider: "yahoo", Stage: AtMail}, ScopeIP, OtherAddress, "553 [TSS09] All messages from 192.0.2.1 will be permanently deferred"},
		{
			Source{Provider: "gmx", Stage: AtRcpt}, ScopeRecipient, Suppress,
			"550 Requested action not taken: mailbox unavailable For explanation visit https://postmaster.gmx.net/case?c=r1601&i=ip&v=192.0.2.1",
		},
	} {
		reply, _ := ParseReply(c.reply)
		if got := all.Classify(c.from, reply); got.Scope != c.scope || got.Action != c.do {
			t.Errorf("Classify(%+v, %s) = %s and %q by rule %q, want %s and %q", c.from, reply, got.Scope, got.Action, ruleName(got), c.scope, c.do)
		}
	}
}

// A reply that is not clearly about the mailbox neither suppresses the recipient nor keeps the message from the
// next upstream.
func TestSuppressionNeedsEvidence(t *testing.T) {
	all := table(t, Settings{})
	for _, r := range all.Rules() {
		if r.Action == Suppress && !strings.Contains(r.Unless, notMailbox) {
			t.Errorf("rule %s suppresses recipients, but its \"unless\" lacks notMailbox", r.Name)
		}
	}
	for _, c := range []struct {
		table    *Table
		provider string
		reply    string
	}{
		{all, "", "525 5.7.13 User account disabled"},
		{all, "", "550 5.7.13 User unknown"},
		{all, "", "550 5.7.1 Account disabled"},
		{all, "", "535 Invalid user"},
		{all, "", "550 5.7.1 Recipient does not accept mail from unknown users"},
		{all, "", "550 5.7.1 Recipient no longer accepts mail from you"},
		{all, "", "550 5.7.1 Mail from unknown user rejected"},
		{all, "", "550 5.7.1 Unknown users may not relay"},
		{all, "", "550 5.7.1 Unknown user tried to use this service"},
		{all, "", "550 5.7.1 Invalid recipient count"},
		{all, "", "550 5.1.1 User not found, please retry later"},
		{all, "gmx", "550 Requested action not taken: mailbox unavailable Failure sending mail. Try again later"},
		{all, "gmx", "550 Requested action not taken: mailbox unavailable Some reason that nobody has seen yet"},
		{all, "microsoft", "550 5.5.0 Requested action not taken: mailbox unavailable, try again later"},
		{all, "barracuda", "550 permanent failure for one or more recipients (a@b.example:550 5.1.1 Sender unknown)"},
		{table(t, Settings{Use: "none"}), "", "550 5.1.1 Temporary lookup failure"},
	} {
		reply, _ := ParseReply(c.reply)
		if got := c.table.Classify(Source{Provider: c.provider, Relay: true, Stage: AtRcpt}, reply); got.Action == Suppress || got.RejectsRecipient() {
			t.Errorf("Classify(%s) = %+v by rule %q, want no verdict on the recipient", reply, got, ruleName(got))
		}
	}
}
