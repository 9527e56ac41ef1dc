package smtptest

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// FailureScope is the mail that a failure affects.
type FailureScope string

// The scopes.
const (
	OneMessage FailureScope = "message"
	OneSender  FailureScope = "sender"
	OneDomain  FailureScope = "domain"
	OneNode    FailureScope = "node"
	// ExternalDomains is all mail except that for the domain of the senders.
	ExternalDomains FailureScope = "outside"
	WholeHop        FailureScope = "hop"
)

// SessionStep is a point in an SMTP session.
type SessionStep string

// The steps, in the order of a session.
const (
	StepGreeting SessionStep = "greeting"
	StepHello    SessionStep = "EHLO"
	StepMail     SessionStep = "MAIL"
	StepRcpt     SessionStep = "RCPT"
	StepData     SessionStep = "DATA"
	StepFinalDot SessionStep = "dot"
)

// Stall stands for a reply that never comes.
const Stall = "stall"

// BadUser is the local part of the recipient that a failure of OneMessage affects.
const BadUser = "bad"

// Transaction is what the hop knows about a transaction so far. Node is the client.
type Transaction struct{ Node, From, To string }

// Traffic lists what a failure can single out. All senders have the same domain, which is not among Domains.
type Traffic struct{ Senders, Domains, Nodes []string }

// Failure is a fault of a next hop. The zero value affects no mail.
type Failure struct {
	Scope FailureScope
	// Subject is the affected sender, domain or node. For ExternalDomains, it is the domain that still works.
	Subject string
	Step    SessionStep
	// Reply is a 4xx or 5xx reply, or Stall.
	Reply string
}

// GenerateFailure returns a random failure. It singles out a sender or a node only if there are several.
func GenerateFailure(r *rand.Rand, t Traffic) Failure {
	scopes := []FailureScope{OneMessage, OneDomain, ExternalDomains, WholeHop, WholeHop}
	if len(t.Senders) > 1 {
		scopes = append(scopes, OneSender, OneSender)
	}
	if len(t.Nodes) > 1 {
		scopes = append(scopes, OneNode, OneNode)
	}
	f := Failure{Scope: randomElement(r, scopes...), Reply: Stall}
	steps := []SessionStep{StepRcpt, StepData, StepFinalDot}
	switch f.Scope {
	case OneSender:
		f.Subject = randomElement(r, t.Senders...)
		steps = append(steps, StepMail)
	case OneDomain:
		f.Subject = randomElement(r, t.Domains...)
	case ExternalDomains:
		_, f.Subject, _ = strings.Cut(t.Senders[0], "@")
	case OneNode:
		f.Subject = randomElement(r, t.Nodes...)
		steps = append(steps, StepGreeting, StepHello, StepMail)
	case WholeHop:
		steps = append(steps, StepGreeting, StepHello, StepMail)
	}
	f.Step = randomElement(r, steps...)
	if r.IntN(7) > 0 {
		f.Reply = generateFailureReply(r)
	}
	return f
}

// generateFailureReply returns a negative reply whose status code does not blame a mailbox or the content.
func generateFailureReply(r *rand.Rand) string {
	code := randomElement(r, "421", "450", "451", "454", "501", "550", "550", "553", "554")
	words := []string{code}
	if detail := randomElement(r, "", "0.0", "3.0", "5.0", "7.0", "7.1", fmt.Sprint("4.", 10+r.IntN(90)), fmt.Sprint("7.", 300+r.IntN(600))); detail != "" {
		words = append(words, code[:1]+"."+detail)
	}
	for range 1 + r.IntN(6) {
		var word strings.Builder
		for range 2 + r.IntN(3) {
			word.WriteString(randomElement(r, "b", "f", "g", "k", "m", "n", "z") + randomElement(r, "a", "e", "i", "o", "u"))
		}
		words = append(words, word.String())
	}
	return strings.Join(words, " ")
}

// randomElement returns a random element.
func randomElement[T any](r *rand.Rand, list ...T) T { return list[r.IntN(len(list))] }

// Affects reports whether m is within the scope of the failure.
func (f Failure) Affects(m Transaction) bool {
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
	case ExternalDomains:
		return domain != f.Subject
	}
	return f.Scope == WholeHop
}

// ReplyTo returns the negative reply or Stall that m gets at a step, or "".
func (f Failure) ReplyTo(step SessionStep, m Transaction) string {
	switch {
	case !f.Affects(m):
		return ""
	case step == f.Step:
		return f.Reply
	case step == StepMail && (f.Step == StepGreeting || f.Step == StepHello):
		return "421 4.3.0 Restarting" // ends the sessions that are past those steps
	}
	return ""
}

// IsPermanent reports whether the reply is a 5xx reply.
func (f Failure) IsPermanent() bool { return strings.HasPrefix(f.Reply, "5") }
