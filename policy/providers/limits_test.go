package providers

import (
	"strings"
	"testing"
)

// checkScope fails the test unless each line of replies has the scope and permanence at each of the stages.
func checkScope(t *testing.T, all *Table, from Source, stages []Stage, scope Scope, temporary bool, replies string) {
	t.Helper()
	for line := range strings.Lines(replies) {
		reply, _ := ParseReply(line)
		for _, from.Stage = range stages {
			if got := all.Classify(from, reply); got.Scope != scope || got.Temporary != temporary || got.IsDestinationLimit() == scope.IsNarrow() {
				t.Errorf("Classify(%+v, %s) = %+v by rule %q, want scope %s and temporary %t", from, reply, got, ruleName(got), scope, temporary)
			}
		}
	}
}

var (
	loggedIn      = Source{Relay: true, Login: "me@site.example"}
	inTransaction = []Stage{AtMail, AtRcpt, AtData}
)

// The replies are modeled on those of providers. The expected scopes are model-labelled.
func TestLimitsOfOurAccount(t *testing.T) {
	all := table(t, Settings{})
	checkScope(t, all, loggedIn, inTransaction, ScopeAccount, true,
		`550 User me@site.example has exceeded its 24-hour sending limit. Messages to 25 recipients out of 25
		550 5.4.5 Daily SMTP relay limit exceeded for user.
		554 5.7.1 <ME@site.example>: Sender address rejected: daily quota exceeded
		450 4.7.1 <me@site.example>: Sender address rejected: rate limit exceeded
		552 Message would take you over your relay quota of 500 Current quota used: 487
		550 5.7.1 <a@b.example>: Recipient address rejected: Email Sending Quota Exceeded
		450 4.7.1 <a@b.example>: Recipient address rejected: Policy Rejection- Quota Exceeded.
		554 5.7.1 <DATA>: Data command rejected: limit of 400 rcpts per 24 hours for client me@site.example reached
		450 4.2.1 <me>: SASL login name rejected: You are sending too many emails too fast.
		450 Requested mail action not taken: mailbox unavailable Mail send limit exceeded.
		550 Domain site.example has exceeded the max emails per hour (200/200 (100%)) allowed. Message discarded.
		421 Domain site.example is not allowed to send: recipient limit exceeded
		554 5.2.2 mailbox full; STOREDRV.Submission.Exception:QuotaExceededException
		554 5.5.0 MI:STC
		550 5.4.6 Unusual sending activity detected. Please try after sometime.
		550 Too many messages. Try again in 92 seconds.
		550 5.7.1 Rate limit exceeded
		550 Sender frequency limited
		550 Connection frequency limited
		550 You have used up your monthly allowance
		554 Free accounts may send no more than 100 emails/day
		550 Not enough credits
		550 Mail rejected: exceeded hour limit
		451 4.7.1 Ratelimit "user" exceeded
		452 4.5.3 Too many messages
		451 The server has reached its limit for processing requests from your host. Please try again later.
		554 You have hit your plan limit
		550 Sent too many messages within 1 hour
		550 No more than 30 messages in 5 minutes`)
	checkScope(t, all, loggedIn, []Stage{AtMail}, ScopeAccount, true, "552 Quota exceeded")
	checkScope(t, all, loggedIn, inTransaction, ScopeConnection, true, `550 Maximum number of connections reached
		554 Too many parallel SMTP sessions
		421 HL:ICC
		450 MI:DMC`)
}

func TestOtherLimitsStayNarrow(t *testing.T) {
	all, rcpt, data := table(t, Settings{}), []Stage{AtRcpt}, []Stage{AtData}
	checkScope(t, all, loggedIn, inTransaction, ScopeSender, true, `450 4.7.1 <bulk@site.example>: Sender address rejected: rate limit exceeded
		550 User other@site.example has exceeded its 24-hour sending limit
		554 5.7.1 <bulk@site.example>: Sender address rejected: daily quota exceeded`)
	checkScope(t, all, Source{Relay: true}, inTransaction, ScopeSender, true, "550 User a@site.example has exceeded its 24-hour sending limit")
	checkScope(t, all, loggedIn, rcpt, ScopeRecipient, false, `552 5.2.2 Quota exceeded
		550 Mailbox quota exceeded, message not sent
		550 User is over quota, try again in 24 hours
		552 The account has exceeded its storage limit this month
		550 The user has received too many messages today
		550 Limit`)
	checkScope(t, all, loggedIn, rcpt, ScopeRecipient, true, "451 4.5.1 The recipient has exceeded message rate limit. Try again later.")
	checkScope(t, all, loggedIn, rcpt, ScopeMessage, true, "450 4.7.1 <a@b.example>: Recipient address rejected: Rate limit reached")
	checkScope(t, all, loggedIn, data, ScopeMessage, true, "452 4.4.5 Insufficient disk space; try again later")
	checkScope(t, all, loggedIn, data, ScopeMessage, false, `552 5.3.4 Your message exceeded our message size limits
		552 Message exceeds the sending limit of 25 MB
		550 Maximum line length exceeded (see RFC 5322 2.1.1)
		554 5.4.6 Too many hops, the limit is 25
		552 5.5.3 Your message has too many recipients. For more information on our sending limits, visit
		550 Sending limit of 50 recipients per message exceeded
		554 Message rejected: credit card numbers over SMTP are not allowed`)
}

// A rate limit that names nobody may be that of one mailbox, but only in reply to RCPT.
func TestBareRateLimitDependsOnStage(t *testing.T) {
	const replies = "450 4.7.1 rate limit exceeded\n451 Rate limited, please try again later"
	all := table(t, Settings{})
	checkScope(t, all, Source{}, []Stage{AtRcpt}, ScopeMessage, true, replies)
	checkScope(t, all, Source{}, []Stage{AtSession, AtMail, AtData}, ScopeIP, true, replies)
	checkScope(t, all, loggedIn, inTransaction, ScopeAccount, true, replies)
}

func TestLoginLeavesOperatorRulesAlone(t *testing.T) {
	all := table(t, Settings{Replies: []Rule{{Name: "mine", Match: "quota", Meaning: Quota, Scope: ScopeSender}, {Name: "sender-rate", Action: GiveUp}}})
	checkScope(t, all, loggedIn, inTransaction, ScopeSender, false, "550 User a@b.example has used its daily quota\n550 Sender rate limit exceeded")
}
