package breaker

import (
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/internal/policy/providers"
	"quorumta/mail"
	"quorumta/queue/event"
)

const (
	// Without controls, the breaker opens after identical rejections of this many recipients and senders.
	streakRecipients = 10
	streakSenders    = 3
	// maxStreak limits the rejections that are remembered.
	maxStreak = 1000
	// A working hop is probed after probeBurst rejections at once, and then after one per probeInterval or per
	// streakRecipients in a row. A refusing hop is probed once per probeInterval.
	probeBurst    = 5
	probeInterval = 5 * time.Second
)

// Key identifies a queued recipient.
type Key struct {
	ID mail.MessageID
	N  uint32
}

// clone returns a copy of k that does not keep its message in memory.
func (k Key) clone() Key { return Key{mail.MessageID(strings.Clone(string(k.ID))), k.N} }

// Transaction is a mail transaction with the hop.
type Transaction struct {
	Host  string
	Began time.Time
	// Application owns the message.
	Application mail.Application
	// Upstreams is set if refused recipients can go to another upstream.
	Upstreams bool
	Results   []Result
}

// Result is the hop's response for one recipient.
type Result struct {
	Key
	Envelope
	// Queued is the recipient's address before the transport rewrote it.
	Queued mail.Address
	// Reply is positive if the recipient was delivered. Otherwise Kind and Class describe it.
	Reply mail.Reply
	Kind  event.ErrorKind
	Class providers.Class
	// Previous is the reply that last deferred the recipient, at the local time PreviousAt.
	Previous   mail.Reply
	PreviousAt time.Time
	// Elsewhere is the reply with which the recipient has just failed permanently on another node, if any.
	Elsewhere mail.Reply
	// Wait is set by Judge if the recipient must be deferred. Judge may then change Reply and Class too.
	Wait bool
}

// rejection is a Result that may be the hop's fault.
type rejection struct {
	*Result
	domain string
	access bool
}

// signature is what identical rejections have in common.
type signature struct {
	kind     event.ErrorKind
	code     int
	enhanced string
}

// signature returns the stage and codes of the reply.
func (r *Result) signature() signature { return signature{r.Kind, r.Reply.Code, r.Reply.Enhanced} }

// isConfirmation reports whether the reply repeats another node's permanent failure. A helper is asked about such
// mail but not about the deliveries in between, so only its probes can show that the hop is at fault.
func (r *Result) isConfirmation() bool { return sameCodes(r.Elsewhere, r.Reply) }

// Bounce is a recipient that failed without evidence that the hop was working.
type Bounce struct {
	Application mail.Application
	Address     mail.Address
	At          time.Time

	sender    mail.Address
	signature signature
}

// Breaker is the circuit breaker for one next hop and login. It is safe for concurrent use.
type Breaker struct {
	now    func() time.Time
	notify func()

	mu       sync.Mutex // guards all below, and is not held during probes
	controls controls
	// streak lists the bounces since the last evidence that the hop works.
	streak []Bounce
	// probeDebt is when the probes so far would have been sent at one per probeInterval.
	probeDebt time.Time
	// outage is nil while the breaker is closed.
	outage *outage
	// released holds the recipients of past outages that have yet to be made due, and lastRelease is when Poll
	// last returned any.
	released    map[Key]waiter
	lastRelease time.Time
	// mistakes lists the bounces that turned out to be the start of an outage, as found at mistakesFound.
	mistakes      []Bounce
	mistakesFound time.Time
}

// New returns a closed breaker. notify is called when Poll has work to do, and must not block.
func New(now func() time.Time, notify func()) *Breaker {
	return &Breaker{now: now, notify: notify, released: map[Key]waiter{}}
}

// Judge learns from a transaction and sets Wait in the results that are the hop's fault.
func (b *Breaker) Judge(t *Transaction, probe Probe) {
	var rejections []rejection
	for i := range t.Results {
		r := &t.Results[i]
		if r.Reply.Positive() {
			b.recordDelivery(r, t.Began)
			continue
		}
		category := Classify(r.Kind, r.Class, r.Reply)
		doubtful := category == Unrecognized || (r.Class.RejectsRecipient() && !r.Class.Custom)
		if inTransaction(r.Kind) && (category == Access || (doubtful && !r.Class.Temporary)) {
			rejections = append(rejections, rejection{r, domainOf(r.To), category == Access})
		} else {
			b.recordOther(r)
		}
	}
	if len(rejections) == 0 {
		return
	}
	p := prober{probe: probe, replies: map[Envelope]mail.Reply{}}
	type group struct {
		signature
		domain string
		access bool
	}
	findings := map[group]finding{}
	for i := range rejections {
		r := &rejections[i]
		g := group{r.signature(), r.domain, r.access}
		if findings[g] == inconclusive {
			findings[g] = b.investigate(t, r, &p)
		}
		b.decide(t, r, findings[g])
	}
}

// investigate returns whose fault a rejection is, and probes the hop if that is necessary and allowed.
func (b *Breaker) investigate(t *Transaction, r *rejection, p *prober) finding {
	neighborDelivered := slices.ContainsFunc(t.Results, func(x Result) bool {
		return x.Reply.Positive() && domainOf(x.To) == r.domain && !(r.access && isExempt(x.Envelope))
	})
	if neighborDelivered || (r.access && r.isConfirmation()) { // the other node has seen the hop relay
		return mailAtFault
	}
	b.mu.Lock()
	if f, ok := b.findWithoutProbeLocked(r); ok {
		b.mu.Unlock()
		return f
	}
	selected := b.controls.selectFor(r.Envelope)
	suspected := b.suspectsLocked(r)
	b.mu.Unlock()

	f := p.examine(r, selected, suspected)

	b.mu.Lock()
	defer b.mu.Unlock()
	now := b.now()
	switch {
	case f == hopAtFault:
		b.openLocked(t, r)
		b.outage.confirmed = now
	case f == mailAtFault && !r.access:
		debt := max(0, b.probeDebt.Sub(now)) + probeInterval
		b.probeDebt = now.Add(min(debt, probeBurst*probeInterval))
	}
	return f
}

// findWithoutProbeLocked returns the finding for r, or false if the hop should be probed.
func (b *Breaker) findWithoutProbeLocked(r *rejection) (finding, bool) {
	now := b.now()
	switch o := b.outage; {
	case r.Kind == event.ErrorContent:
		// No probe gets that far. The message is at fault if the hop accepted others between two rejections.
		domain := ""
		if r.access {
			domain = r.domain
		}
		if sameCodes(r.Previous, r.Reply) && b.controls.deliveredSince(domain, r.PreviousAt) {
			return mailAtFault, true
		}
		return inconclusive, true
	case o != nil && o.signatures[r.signature()]:
		recent := now.Sub(o.confirmed) < probeInterval
		return hopAtFault, recent && o.domains[r.domain]
	case r.access || b.suspectsLocked(r) || (len(b.streak)+1)%streakRecipients == 0:
		return inconclusive, false
	}
	return inconclusive, b.probeDebt.Sub(now) > (probeBurst-1)*probeInterval
}

// suspectsLocked reports whether this node or an earlier leader has blamed the hop for rejections like r.
func (b *Breaker) suspectsLocked(r *rejection) bool {
	if r.isConfirmation() {
		return false
	}
	if IsAnnotated(r.Previous) && sameCodes(r.Previous, r.Reply) {
		return true
	}
	return b.outage != nil && b.outage.signatures[r.signature()]
}

// decide lets a rejection stand, or makes its recipient wait.
func (b *Breaker) decide(t *Transaction, r *rejection, f finding) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.released, r.Key)
	switch {
	case f == mailAtFault:
		b.streak = nil
		if r.Class.RejectsRecipient() {
			b.controls.remove(r.To)
		}
		if b.outage.has(r.Key) {
			delete(b.outage.waiters, r.Key)
			b.closeLocked() // the others may be waiting for no reason, too
		}
	case f == inconclusive && r.isConfirmation():
	case f == hopAtFault || r.access || b.suspectsLocked(r) || b.extendStreakLocked(t, r):
		b.openLocked(t, r)
		b.outage.add(t, r, b.now())
		r.Wait = true
		if !r.access {
			r.Reply = annotate(r.Reply)
		}
		if r.Class.Scope.Narrow() { // it must count against neither the address nor the submitter
			r.Class = providers.Class{Meaning: providers.Trouble, Scope: providers.ScopeAccount, Action: providers.Retry, Temporary: true}
		}
	}
}

// extendStreakLocked adds r to the streak, and reports whether that is now reason enough to open the breaker.
func (b *Breaker) extendStreakLocked(t *Transaction, r *rejection) bool {
	if len(b.streak) == maxStreak {
		b.streak = slices.Delete(b.streak, 0, maxStreak/2)
	}
	b.streak = append(b.streak, Bounce{
		Application: t.Application, Address: cloneAddress(r.Queued), At: b.now(),
		sender: cloneAddress(r.From), signature: r.signature(),
	})
	var recipients, senders, notified []mail.Address
	for _, x := range b.streak {
		if x.signature != r.signature() {
			continue
		}
		if len(recipients) < streakRecipients && !slices.Contains(recipients, x.Address) {
			recipients = append(recipients, x.Address)
		}
		known := slices.ContainsFunc(senders, func(a mail.Address) bool { return sameSender(a, x.sender) })
		if len(senders) < streakSenders && !known && !x.sender.IsNull() {
			senders = append(senders, x.sender)
		}
		// A stale list does not explain why the bounces to its sender and the postmaster are rejected too.
		if len(notified) < streakSenders && x.sender.IsNull() && r.Kind == event.ErrorRecipient && !slices.Contains(notified, x.Address) {
			notified = append(notified, x.Address)
		}
	}
	return len(recipients) == streakRecipients && len(senders)+len(notified) >= streakSenders
}

// recordDelivery remembers a delivery as a control, and closes the breaker if the hop had refused its domain.
func (b *Breaker) recordDelivery(r *Result, began time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.controls.add(r.Envelope, began)
	o := b.outage
	if o == nil {
		b.streak = nil
		return
	}
	// A transaction that was under way when the outage began proves nothing.
	relays := o.domains[domainOf(r.To)] && began.After(o.opened) && !isExempt(r.Envelope)
	if relays || o.has(r.Key) {
		b.closeLocked()
	}
}

// recordOther ends the wait of a recipient to which the hop has given a reply of its own, such as greylisting.
func (b *Breaker) recordOther(r *Result) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if inTransaction(r.Kind) && b.outage != nil {
		delete(b.outage.waiters, r.Key)
	}
}
