// Package outage generates failures of a next hop, and provides an SMTP server that shows them. The replies
// consist of random words, so a test that uses them cannot pass by recognizing a wording.
package outage

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// Scope is the mail that a failure affects.
type Scope string

// The scopes.
const (
	OneMessage Scope = "message"
	OneSender  Scope = "sender"
	OneDomain  Scope = "domain"
	OneNode    Scope = "node"
	// Outside is all mail except that for the domain of the senders.
	Outside    Scope = "outside"
	Everything Scope = "hop"
)

// Step is a point in an SMTP session.
type Step string

// The steps, in the order of a session.
const (
	Greeting Step = "greeting"
	Hello    Step = "EHLO"
	MailFrom Step = "MAIL"
	RcptTo   Step = "RCPT"
	Data     Step = "DATA"
	Dot      Step = "dot"
)

// Stall stands for a reply that never comes.
const Stall = "stall"

// BadUser is the local part of the recipient that a failure of OneMessage affects.
const BadUser = "bad"

// Mail is what the hop knows about a transaction so far. Node is the client.
type Mail struct{ Node, From, To string }

// Traffic lists what a failure can single out. All senders have the same domain, which is not among Domains.
type Traffic struct{ Senders, Domains, Nodes []string }

// Failure is a fault of a next hop. The zero value affects no mail.
type Failure struct {
	Scope Scope
	// Subject is the affected sender, domain or node. For Outside, it is the domain that still works.
	Subject string
	Step    Step
	// Reply is a 4xx or 5xx reply, or Stall.
	Reply string
}

// Generate returns a random failure. It singles out a sender or a node only if there are several.
func Generate(r *rand.Rand, t Traffic) Failure {
	scopes := []Scope{OneMessage, OneDomain, Outside, Everything, Everything}
	if len(t.Senders) > 1 {
		scopes = append(scopes, OneSender, OneSender)
	}
	if len(t.Nodes) > 1 {
		scopes = append(scopes, OneNode, OneNode)
	}
	f := Failure{Scope: choose(r, scopes...), Reply: Stall}
	steps := []Step{RcptTo, Data, Dot}
	switch f.Scope {
	case OneSender:
		f.Subject = choose(r, t.Senders...)
		steps = append(steps, MailFrom)
	case OneDomain:
		f.Subject = choose(r, t.Domains...)
	case Outside:
		_, f.Subject, _ = strings.Cut(t.Senders[0], "@")
	case OneNode:
		f.Subject = choose(r, t.Nodes...)
		steps = append(steps, Greeting, Hello, MailFrom)
	case Everything:
		steps = append(steps, Greeting, Hello, MailFrom)
	}
	f.Step = choose(r, steps...)
	if r.IntN(7) > 0 {
		f.Reply = generateReply(r)
	}
	return f
}

// generateReply returns a negative reply whose status code does not blame a mailbox or the content.
func generateReply(r *rand.Rand) string {
	code := choose(r, "421", "450", "451", "454", "501", "550", "550", "553", "554")
	words := []string{code}
	if detail := choose(r, "", "0.0", "3.0", "5.0", "7.0", "7.1", fmt.Sprint("4.", 10+r.IntN(90)), fmt.Sprint("7.", 300+r.IntN(600))); detail != "" {
		words = append(words, code[:1]+"."+detail)
	}
	for range 1 + r.IntN(6) {
		word := ""
		for range 2 + r.IntN(3) {
			word += choose(r, "b", "f", "g", "k", "m", "n", "z") + choose(r, "a", "e", "i", "o", "u")
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

// choose returns a random element.
func choose[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

// Affects reports whether m is within the scope of the failure.
func (f Failure) Affects(m Mail) bool {
	user, domain, _ := strings.Cut(m.To, "@")
	switch f.Scope {
	case OneMessage:
		return user == BadUser
	case OneSender:
		return m.From == f.Subject
	case OneDomain:
		return domain == f.Subject
	case OneNode:
		return m.Node == f.Subject
	case Outside:
		return domain != f.Subject
	}
	return f.Scope == Everything
}

// ReplyTo returns the negative reply or Stall that m gets at a step, or "".
func (f Failure) ReplyTo(step Step, m Mail) string {
	switch {
	case !f.Affects(m):
		return ""
	case step == f.Step:
		return f.Reply
	case step == MailFrom && (f.Step == Greeting || f.Step == Hello):
		return "421 4.3.0 Restarting" // ends the sessions that are past those steps
	}
	return ""
}

// Permanent reports whether the reply is a 5xx reply.
func (f Failure) Permanent() bool { return strings.HasPrefix(f.Reply, "5") }
