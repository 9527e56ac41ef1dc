package policy

import (
	"context"
	"crypto/rand"
	"errors"
	"strconv"
	"strings"
	"time"
)

// Sources answer what takes its time. Where one is nil, expressions that ask for it
// fail.
type Sources struct {
	// Name finds client.name: "" where the client has none.
	Name func(context.Context) (string, error)
	// Refusal is the reply with which routers refuse the recipient of the facts, as
	// "550 5.1.1 text"; "" where they know it. rcpt.known and rcpt.refusal ask it.
	Refusal func(context.Context, *Facts) (reply string, err error)
	// TakesMail reports whether the DNS has a place for a domain's mail.
	TakesMail func(ctx context.Context, domain string) (bool, error)
	// Listed is why a DNS list has an address or a domain; "" where it has not.
	Listed func(ctx context.Context, zone, key string) (string, error)
	// SPF is what the DNS says of the client and the sender: "pass", "fail" and so on. Once
	// the content is here, Content.SPF is asked instead, if it is there.
	SPF func(context.Context, *Facts) (string, error)
	// Verified reports whether the next hop of the recipient takes it.
	Verified func(context.Context, *Facts) (bool, error)
	// SenderVerified reports whether the host takes the sender to which reports would go.
	SenderVerified func(context.Context, *Facts) (bool, error)
	// PolicyService is what one of Postfix's policy services says, for ParseVerdict.
	PolicyService func(ctx context.Context, address string, f *Facts) (string, error)
	// Used is what a rate has counted for the mail.
	Used func(ctx context.Context, rate string, f *Facts) (int64, error)
	// Changing reports whether who has asked tables since a time may have missed what their files
	// have by now; nil: no file changes.
	Changing func(since time.Time) bool
	// Past, unless nil, answers in the place of all who are outside: the mail came before.
	Past *Past
}

// tableTime is how long a table may take where a transaction says nothing.
const tableTime = 10 * time.Second

// Inquiry remembers what was asked in a transaction, so that nothing is asked twice.
// It belongs to one goroutine. Without one, an expression remembers for itself, and
// knows tables and the client's name alone.
type Inquiry struct {
	ctx     context.Context
	most    time.Duration
	sources Sources
	answers map[question]answer
	// silent are tables and lists that did not answer in time, with the error: who
	// asks them again does not wait again.
	silent map[question]error
	asked  []Asked
	id     string
}

// Asked is a question that took its time, for people who want to know.
type Asked struct {
	// Question is as an expression has it: lookups.staff.find("ann@corp.example").
	Question string
	// Answer is a text; "true" or "false" for what is yes or no.
	Answer string
	Err    error
	Took   time.Duration

	question question
}

// NewInquiry begins a transaction; each question may take most.
func NewInquiry(ctx context.Context, most time.Duration, s *Sources) *Inquiry {
	i := &Inquiry{ctx: ctx, most: most}
	if s != nil {
		i.sources = *s
	}
	return i
}

// Within has questions end with another context from here on, and returns the one before.
func (i *Inquiry) Within(ctx context.Context) (before context.Context) {
	if i == nil {
		return nil
	}
	before, i.ctx = i.ctx, ctx
	return before
}

// ID tells transactions apart; "" without one.
func (i *Inquiry) ID() string {
	if i == nil {
		return ""
	}
	if i.id == "" {
		i.id = strings.ToLower(rand.Text()[:16])
	}
	return i.id
}

// Asked is what was asked so far, in order.
func (i *Inquiry) Asked() []Asked {
	if i == nil {
		return nil
	}
	return i.asked
}

// errItself: a router asks whether routers know the recipient that it is asked about.
var errItself = errors.New("circular dependency: a router's expression depends on the routing result for the same recipient")

// resolve finds the answer to a question, and remembers it.
func (i *Inquiry) resolve(q question, a *asking) {
	if i.answers == nil { // most transactions ask nothing
		i.answers, i.silent = map[question]answer{}, map[question]error{}
	}
	whom := question{what: q.what, of: q.of}
	if err := i.silent[whom]; err != nil {
		i.answers[q] = answer{err: err}
		return
	}
	i.answers[q] = answer{err: errItself}
	began := time.Now()
	ctx, cancel := context.WithTimeout(i.ctx, i.most)
	defer cancel()
	x := a.find(ctx, q)
	took := time.Since(began)
	asked := Asked{Question: q.String(), Answer: x.text, Err: x.err, Took: took, question: q}
	x.err = a.env.outages.unanswered(x.err, whom, took)
	i.answers[q] = x
	if x.err != nil && whom.of != "" && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		i.silent[whom] = x.err
	}
	switch {
	case x.err != nil:
	case q.what == askMail:
		asked.Answer = strconv.FormatBool(x.yes)
	case x.value != nil:
		asked.Answer = describe(x.value)
	}
	i.asked = append(i.asked, asked)
}
