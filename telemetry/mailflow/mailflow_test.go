package mailflow

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"quorumta/mail"
	"quorumta/policy/providers"
)

// relay feeds a Tracker, and opens an alert for each incident that lasts for 30 seconds.
type relay struct {
	*Tracker
	random   *rand.Rand
	now      time.Time
	messages int
	open     map[Scope]bool
	// found holds when each incident was first found.
	found map[Scope]time.Time
	// log lists the scopes of the alerts that have started.
	log []string
	// critical is set once one of them has been critical.
	critical bool
}

func newRelay(seed uint64) *relay {
	return &relay{Tracker: NewTracker(), random: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1_800_000_000, 0)}
}

// newResult returns the success of a random message. A quarter of all mail goes to the provider "big".
func (r *relay) newResult() Result {
	r.messages++
	x := Result{Message: fmt.Sprint(r.messages),
		Application: []string{"billing", "shop", "staff"}[r.random.IntN(3)]}
	x.Sender = fmt.Sprint(x.Application, r.random.IntN(2), "@corp.example")
	x.Domain = "corp.example"
	x.Router = "internal"
	if n := r.random.IntN(40); n >= 12 {
		x.Domain = fmt.Sprint("customer", n)
		x.Router = "internet"
		x.Outside = true
		x.Provider = x.Domain
		if n >= 30 {
			x.Provider = "big"
		}
	}
	x.To = mail.Address{Local: fmt.Sprint("user", r.random.IntN(1000)), Domain: x.Domain}
	return x
}

// send adds results at an interval. change may modify each.
func (r *relay) send(count int, interval time.Duration, change func(*Result)) {
	for range count {
		x := r.newResult()
		change(&x)
		r.Add(x, r.now)
		r.wait(interval)
	}
}

// wait advances the clock and updates the alerts.
func (r *relay) wait(d time.Duration) {
	r.now = r.now.Add(d)
	open := map[Scope]bool{}
	found := map[Scope]time.Time{}
	for _, in := range r.Incidents(IncidentQuery{Now: r.now, HasAlert: func(s Scope) bool { return r.open[s] }, IsQueued: func(string) bool { return true }}) {
		found[in.Scope] = cmp.Or(r.found[in.Scope], r.now.Add(-d))
		if r.now.Sub(found[in.Scope]) < 30*time.Second {
			continue
		}
		if !r.open[in.Scope] {
			r.log = append(r.log, in.String())
		}
		open[in.Scope] = true
		r.critical = r.critical || in.Critical
	}
	r.open = open
	r.found = found
}

// restart replaces the record with what its file would hold.
func (r *relay) restart(t *testing.T) {
	updates, _ := r.Changes(0)
	text, err := json.Marshal(updates)
	updates = nil
	if err != nil || json.Unmarshal(text, &updates) != nil {
		t.Fatalf("cannot save and load %s: %v", text, err)
	}
	r.Tracker = NewTracker()
	r.Merge(updates)
}

// failing returns a change that fails the mail in some scopes, and one other message in fifty.
func (r *relay) failing(scopes ...Scope) func(*Result) {
	return func(x *Result) {
		if slices.ContainsFunc(scopes, x.isIn) {
			x.Failure = &Failure{Reply: "554 5.7.1 No"}
		} else if r.random.IntN(50) == 0 {
			x.Failure = &Failure{Reply: "552 Too large"}
		}
	}
}

func TestNormalWeekHasNoIncident(t *testing.T) {
	for seed, interval := range []time.Duration{2 * time.Minute, 20 * time.Minute, 3 * time.Hour} {
		r := newRelay(uint64(seed))
		var deferred []Result
		follower := NewTracker()
		for day := range 7 {
			r.send(int(24*time.Hour/interval), interval, func(x *Result) {
				r.failing()(x)
				if x.Domain == "customer12" {
					x.Failure = &Failure{Reply: "451 Later", Queued: true}
					x.FirstTried = r.now
					deferred = append(deferred, *x)
				}
			})
			updates, _ := r.Changes(0)
			follower.Merge(updates)
			r.send(windowSize, time.Second, func(x *Result) { x.Mail = Mail{Domain: "corp.example"} })
			if day%2 == 0 {
				r.restart(t)
			} else { // an election, whose winner lacks the latest successes
				r.Tracker, follower = follower, r.Tracker
			}
			for _, x := range deferred {
				r.Add(x, r.now)
			}
			r.wait(time.Minute)
		}
		if len(r.log) > 0 {
			t.Errorf("a message every %v: alerts for %v", interval, r.log)
		}
	}
}

func TestOutageIsOneIncidentInItsScope(t *testing.T) {
	for _, scope := range []Scope{
		{Kind: All}, {Kind: Outside}, {Kind: Router, Name: "internal"}, {Kind: Application, Name: "billing"},
		{Kind: Sender, Name: "shop1@corp.example"}, {Kind: Provider, Name: "big"},
	} {
		for seed := range uint64(5) {
			r := newRelay(seed)
			r.send(100, 2*time.Second, r.failing())
			r.send(100, 2*time.Second, r.failing(scope))
			r.restart(t)
			r.send(30, 2*time.Second, r.failing(scope))
			r.send(100, 2*time.Second, r.failing())
			if !slices.Equal(r.log, []string{scope.String()}) || len(r.open) > 0 {
				t.Errorf("%v, seed %d: alerts for %v, of which %v remain", scope, seed, r.log, r.open)
			}
		}
	}
}

func TestOpenIncidentHidesNoOther(t *testing.T) {
	r := newRelay(1)
	scopes := []Scope{{Kind: Application, Name: "billing"}, {Kind: Provider, Name: "big"}, {Kind: All}}
	for i := range len(scopes) + 1 {
		r.send(150, 2*time.Second, r.failing(scopes[:i]...))
	}
	if fmt.Sprint(r.log) != fmt.Sprint(scopes) {
		t.Errorf("alerts for %v, want %v", r.log, scopes)
	}
}

func TestWhichFailuresCount(t *testing.T) {
	refusedFrom := func(client, sender string) func(*Result) {
		return func(x *Result) { x.Mail = Mail{Inbound: true, Untrusted: true, Client: client, Sender: sender} }
	}
	for _, c := range []struct {
		name    string
		failure Failure
		change  func(*Result)
		want    bool
	}{
		{"one message", Failure{}, func(x *Result) { x.Message = "one" }, false},
		{"one recipient", Failure{}, func(x *Result) { x.To = mail.Address{Local: "ops"} }, true},
		{"a client's retries", Failure{Reply: "451 Later"}, func(x *Result) {
			x.Inbound = true
			x.To = mail.Address{Local: "ops"}
		}, false},
		{"one recipient, our fault", Failure{Local: true}, func(x *Result) { x.To = mail.Address{Local: "ops"} }, true},
		{"retries of old mail", Failure{}, func(x *Result) { x.FirstTried = time.Unix(1, 0) }, false},
		{"mistyped domains", Failure{UnknownDomain: true}, func(x *Result) { x.Domain += "x" }, false},
		{"known domains are not found", Failure{UnknownDomain: true}, func(*Result) {}, true},
		{"untrusted mail", Failure{}, func(x *Result) { x.Untrusted = true }, false},
		{"untrusted mail, our fault", Failure{Local: true}, refusedFrom("203.0.113.1", "x@y.example"), true},
		{"forged sender", Failure{}, refusedFrom("203.0.113.1", "erp@corp.example"), false},
		{"unknown sender", Failure{}, refusedFrom("10.9.9.9", "x@corp.example"), false},
		{"moved application", Failure{}, refusedFrom("10.9.9.9", "erp@corp.example"), true},
		{"client that lost its permission", Failure{}, refusedFrom("192.0.2.1", ""), true},
	} {
		r := newRelay(1)
		r.Add(Result{Inbound: true, Client: "192.0.2.1", Sender: "erp@corp.example"}, r.now)
		r.send(200, time.Second, func(*Result) {})
		r.restart(t)
		r.send(15, 10*time.Second, func(x *Result) {
			x.Failure = &c.failure
			c.change(x)
		})
		if (len(r.log) > 0) != c.want {
			t.Errorf("%s: alerts for %v, want any: %t", c.name, r.log, c.want)
		}
	}
}

func TestReturnPathsDoNotEvictKnownSenders(t *testing.T) {
	r := newRelay(1)
	r.send(100, time.Second, func(*Result) {})
	for i := range 5 * maxScopes {
		r.Add(Result{Message: fmt.Sprint("v", i), Sender: fmt.Sprint("bounce", i)}, r.now)
	}
	if n := len(r.windows[Sender]); n > maxScopes || !r.hasSucceededLocked(&Mail{Sender: "shop1@corp.example"}, Sender) {
		t.Errorf("%d senders are known, want the regular ones among at most %d", n, maxScopes)
	}
}

// sendAs returns a change that makes a result that of one sender, for one of some recipients in one domain.
func (r *relay) sendAs(application, provider string, recipients int, failure *Failure) func(*Result) {
	return func(x *Result) {
		x.Mail = Mail{Application: application, Sender: "one@corp.example", Domain: "partner", Provider: provider, Router: "internet", Outside: true}
		x.To = mail.Address{Local: fmt.Sprint(r.messages % recipients), Domain: x.Domain}
		x.Failure = failure
	}
}

func TestSteadyFailureToOneRecipient(t *testing.T) {
	const day = 24 * time.Hour
	for _, application := range []string{"orders", "client:10.0.0.7"} {
		for _, provider := range []string{"", "mx.partner"} {
			for interval, count := range map[time.Duration]int{10 * time.Second: 10, 5 * time.Hour: 3, day: 3, 7 * day: 3} {
				r := newRelay(1)
				r.send(windowSize, time.Second, r.sendAs(application, provider, 1, nil))
				r.send(windowSize, time.Second, func(*Result) {})
				for range count {
					r.send(12, interval/12, func(*Result) {})
					r.restart(t)
					r.send(1, 0, r.sendAs(application, provider, 1, &Failure{Reply: "554 5.7.1 No"}))
				}
				r.wait(time.Minute)
				if len(r.log) != 1 || r.critical != IsNamedApplication(application) {
					t.Errorf("%s to %q every %v: alerts for %v, critical: %t", application, provider, interval, r.log, r.critical)
				}
				r.send(1, 2*time.Minute, r.sendAs(application, provider, 1, nil))
				if len(r.open) > 0 {
					t.Errorf("%s to %q every %v: %v remains after a success", application, provider, interval, r.open)
				}
			}
		}
	}
}

func TestNewApplicationThatKeepsFailingIsCritical(t *testing.T) {
	r := newRelay(1)
	r.send(30, time.Second, func(*Result) {})
	for _, want := range []bool{false, true} {
		r.send(6, time.Minute, r.sendAs("orders", "", 9, &Failure{Reply: "550 5.7.1 No", Error: "content"}))
		if len(r.log) != 1 || r.critical != want {
			t.Errorf("alerts for %v, critical: %t, want %t", r.log, r.critical, want)
		}
	}
}

func TestOnePersonIsNotCritical(t *testing.T) {
	for application, others := range map[string]int{"login:ann": 30, "client:10.0.0.7": 0, "staff": 30, "orders": 30} {
		r := newRelay(1)
		r.send(3, time.Second, r.sendAs(application, "", 9, nil))
		r.send(others, time.Second, func(*Result) {})
		r.send(6, time.Minute, r.sendAs(application, "", 9, &Failure{Reply: "554 5.7.1 Forbidden attachment", Error: "content"}))
		if len(r.log) != 1 || r.critical != (application == "orders") {
			t.Errorf("%s: alerts for %v, critical: %t", application, r.log, r.critical)
		}
		r.send(20, 5*time.Second, r.failing(Scope{Kind: All}))
		if !r.critical {
			t.Errorf("%s: the later outage is not critical", application)
		}
	}
}

func TestWithoutSubject(t *testing.T) {
	const plain = "The service is on hold (the next hop is rejecting other recipients too)"
	for _, c := range []struct{ subject, reply, want string }{
		{"This is the shareholder workshop on customer service", plain, plain},
		{"Your account is suspended", `Spam: "Your account is susp..."`, `Spam: "* * * *..."`},
		{"Your HIV test", "The word HIV is blocked", "The word * is blocked"},
		{"Password", "Blocked: PASSWORD", "Blocked: *"},
		{"Layoffs 2031", "Blocked: Layo, ayoffs, 03", "Blocked: *, *, *"},
		{"=?utf-8?q?K=C3=BCndigung_f=C3=BCr_Jo?=", "Blocked: K??ndigung f??r Jo", "Blocked: *??* *??* *"},
		{"解雇通知", "Blocked: 解雇 =?utf-8?b?6Kej?=", "Blocked: * "},
	} {
		if got := WithoutSubject(mail.Reply{Text: c.reply}, c.subject).Text; got != c.want {
			t.Errorf("subject %q: got %q, want %q", c.subject, got, c.want)
		}
	}
}

func TestRemovedMailDoesNotAddToADeferralDaysLater(t *testing.T) {
	for pause, want := range map[time.Duration]int{6 * time.Hour: 1, 5 * 24 * time.Hour: 0} {
		r := newRelay(1)
		deferred := r.sendAs("orders", "", 9, &Failure{Reply: "421 Restarting", Queued: true})
		r.send(2, time.Second, deferred)
		r.wait(pause)
		r.send(1, time.Minute, deferred)
		if len(r.log) != want {
			t.Errorf("after %v: alerts for %v, want %d", pause, r.log, want)
		}
	}
}

func TestMayBeGreylisting(t *testing.T) {
	for reply, want := range map[mail.Reply]bool{
		{Code: 451, Enhanced: "4.7.1", Text: "Try again later"}:                                            true,
		{Code: 451, Enhanced: "4.7.1", Text: "Service unavailable - try again later"}:                      true,
		{Code: 450, Enhanced: "4.2.0", Text: "<a@b.example>: Recipient address rejected: Try again later"}: true,
		{Code: 451, Text: "Temporary failure, please try again later."}:                                    true,
		{Code: 450, Enhanced: "4.3.2", Text: "Service currently unavailable"}:                              true,
		{Code: 451, Enhanced: "4.3.2", Text: "Please try again later"}:                                     true,
		{Code: 451, Enhanced: "4.7.1", Text: "Please try again in 300 seconds"}:                            true,
		{Code: 451, Text: "Temporary local problem"}:                                                       true,
		{Code: 421, Enhanced: "4.3.2", Text: "Service currently unavailable"}:                              false,
		{Code: 450, Enhanced: "4.3.2", Text: "Too many connections, try again later"}:                      false,
		{Code: 451, Enhanced: "4.3.0", Text: "Database down, try again later"}:                             false,
		{Code: 421, Enhanced: "4.7.0", Text: "Try again later"}:                                            false,
		{Code: 451, Enhanced: "4.7.1", Text: "Rate limit exceeded, try again later"}:                       false,
		{Code: 451, Enhanced: "4.7.1", Text: "Listed by Spamhaus, try again later"}:                        false,
		{Code: 451, Enhanced: "4.7.1", Text: "Poor reputation, try again later"}:                           false,
		{Code: 550, Text: "Try again later"}:                                                               false,
	} {
		if got := MayBeGreylisting(reply, providers.Default().Classify(providers.Source{Stage: providers.AtRcpt}, reply)); got != want {
			t.Errorf("MayBeGreylisting(%v) = %t", reply, got)
		}
	}
}

// sendInternally adds rounds of normal outside mail, with internal mail of "erp" and, in every third, of "payroll".
// replies maps those senders to their refusals. A sender without an entry sends nothing.
func (r *relay) sendInternally(rounds int, replies map[string]string) {
	for i := range rounds {
		r.send(5, time.Second, func(x *Result) {
			x.Mail = Mail{Sender: x.Sender, Router: "hop", Domain: "outside" + x.Domain, Outside: true}
		})
		for _, sender := range []string{"erp", "payroll"} {
			reply, sends := replies[sender]
			if !sends || (sender == "payroll" && i%3 != 0) {
				continue
			}
			r.send(1, time.Second, func(x *Result) {
				x.Mail = Mail{Application: "login:" + sender, Sender: sender, Router: "hop", Domain: "corp.example"}
				x.To = mail.Address{Local: sender}
				if reply != "" {
					x.Failure = &Failure{Reply: reply}
				}
			})
		}
	}
}

func TestSecondApplicationWithAnotherCauseIsNamed(t *testing.T) {
	const closed, denied = "550 5.7.133 Closed group", "550 5.7.60 Denied"
	const erp, payroll, domain = "delivery/application/login:erp", "delivery/application/login:payroll", "delivery/domain/corp.example"
	type replies = map[string]string
	for _, c := range []struct {
		first, second replies
		want          []string
	}{
		{replies{"erp": closed, "payroll": ""}, replies{"erp": closed, "payroll": denied}, []string{erp, payroll}},
		{replies{"erp": closed}, replies{"erp": closed, "payroll": denied}, []string{domain, payroll}},
		{replies{"erp": closed}, replies{"erp": closed, "payroll": closed}, []string{domain}},
		{replies{"erp": closed, "payroll": closed}, replies{"erp": denied, "payroll": denied}, []string{domain}},
	} {
		r := newRelay(1)
		r.sendInternally(60, replies{"erp": "", "payroll": ""})
		r.sendInternally(30, c.first)
		r.restart(t)
		r.sendInternally(60, c.second)
		if !slices.Equal(r.log, c.want) {
			t.Errorf("%v, then %v: alerts for %v, want %v", c.first, c.second, r.log, c.want)
		}
	}
}
