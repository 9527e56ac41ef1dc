package hopcheck

import (
	"testing"
	"time"

	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
)

// liveSite returns the destination that delivery uses for the first router.
func (f *fixture) liveSite() *site.Site {
	facts := &policy.Input{Rcpt: mail.Address{Local: "bob", Domain: "b.example"}}
	target, err := f.o.Sites.WithEgress(f.settings.Load().Router.Route(f.t.Context(), route.Request{Input: facts}).Target, facts, "")
	f.must(err)
	target.LookupTLSPolicy(f.t.Context(), nil, &mail.Envelope{})
	return f.o.Sites.Site(target, site.Origin{})
}

func TestChecksFindAndClearFailures(t *testing.T) {
	withFixture(t, "firewalled backup", checking+twoHosts, func(f *fixture) {
		f.reply("b.example DIAL", "hang")
		f.expectFailures(time.Minute, "b.example:25 connection: connect to")
		since := f.failures()["b.example:25"].Since
		f.configure(checking + twoHosts)
		f.expectFailures(5*time.Minute, "b.example:25")
		if got := f.failures()["b.example:25"].Since; !got.Equal(since) {
			f.t.Errorf("the start has moved from %s to %s", since, got)
		}
		f.reply("b.example DIAL", "")
		f.expectFailures(65 * time.Second)
		f.expectCommands("a.example EHLO", 2) // at the start and after the reload
		f.expectCommands("MAIL", 0)
	})
	withFixture(t, "later failure", checking+oneHost, func(f *fixture) {
		f.expectFailures(time.Minute)
		f.reply("a.example GREETING", "554 5.7.1 Access denied")
		f.expectFailures(15*time.Minute, "554 5.7.1 Access denied")
		f.reply("a.example GREETING", "421 4.7.0 Too many connections")
		f.expectFailures(15*time.Minute, "554 5.7.1 Access denied")
		f.configure("next_hop_check: {interval: 15m, except: [out]}\n" + oneHost)
		f.expectFailures(time.Second)
	})
	withFixture(t, "recipient", "next_hop_check: {interval: 15m, recipients: [bob@b.example]}\n"+oneHost, func(f *fixture) {
		f.reply("a.example RCPT", "554 5.7.1 <bob@b.example>: Relay access denied")
		f.expectFailures(10*time.Minute, "a.example:25 recipient: 554 5.7.1 Relay access denied")
		f.expectCommands("RCPT", 4)
		f.reply("a.example RCPT", "")
		f.test(toBob)
		f.expectFailures(time.Second)
	})
}

func TestWhichHopsAreChecked(t *testing.T) {
	t.Setenv("HOP", "a.example:587")
	t.Setenv("WORD", "sesame")
	for name, c := range map[string]struct {
		settings         string
		sessions, logins int
	}{
		"not configured": {oneHost + loggingIn, 1, 1},
		"turned off":     {"next_hop_check: {interval: 0s}\n" + oneHost + loggingIn, 0, 0},
		"MX":             {checking + "routers: [{name: out, mx: {}}]", 0, 0},
		"MX fallback":    {checking + "routers: [{name: out, mx: {}, fallback: [a.example]}]", 1, 0},
		"upstreams":      {checking + loggingIn + "routers: [{name: out, upstreams: [{hosts: [a.example]}, {hosts: [b.example]}]}]", 2, 2},
		"shared":         {checking + `routers: [{name: ann, if: 'rcpt.local == "ann"', hosts: [a.example]}, {name: out, hosts: [a.example]}]`, 1, 0},
		"unused router":  {checking + `routers: [{name: out, if: 'env.HOP == ""', hosts: [a.example]}]`, 0, 0},
		"computed host":  {checking + `routers: [{name: out, hosts: ["mail.${rcpt.domain}"]}]`, 0, 0},
		"environment": {checking + `routers: [{name: out, hosts: ["${env.HOP}"]}]
transports: [{name: smtp, smtp: {auth: {hosts: ["${env.HOP}"], user: relay, password: "${env.WORD}", over: clear}}}]`, 1, 1},
		"credentials for other mail": {
			checking + oneHost + `transports: [{name: smtp, smtp: {auth: {if: 'rcpt.domain == "corp.example"', user: relay, password: sesame, over: clear}}}]`, 1, 0,
		},
	} {
		withFixture(t, name, c.settings, func(f *fixture) {
			f.expectFailures(10 * time.Minute)
			f.expectCommands("EHLO", c.sessions)
			f.expectCommands("AUTH", c.logins)
		})
	}
}

// Four addresses share the account. Neither they nor reloads multiply the failed logins.
func TestRejectedCredentialsAreSentOnceAnHour(t *testing.T) {
	withFixture(t, "two hosts", checking+twoHosts+loggingIn, func(f *fixture) {
		f.requirePassword("new")
		f.expectFailures(time.Minute, "login: 535 5.7.8")
		f.configure(checking + twoHosts + loggingIn)
		time.Sleep(170 * time.Minute)
		f.expectCommands("AUTH", 3)
		f.test(toBob)
		time.Sleep(time.Minute)
		f.expectCommands("AUTH", 4)
	})
}

func TestLoginFailureEndsSoonAfterTheRepair(t *testing.T) {
	for name, repair := range map[string]func(*fixture){
		"new password": func(f *fixture) {
			f.write("password", "new\n")
			f.configure(checking + oneHost + loggingIn)
		},
		"test delivery": func(f *fixture) {
			f.requirePassword("sesame")
			f.test(toBob)
		},
		"login for real mail": func(f *fixture) {
			f.requirePassword("sesame")
			f.liveSite().Probe(f.t.Context())
		},
	} {
		withFixture(t, name, checking+oneHost+loggingIn, func(f *fixture) {
			f.requirePassword("new")
			f.expectFailures(5*time.Minute, "login: 535 5.7.8")
			repair(f)
			f.expectFailures(roundInterval + time.Second)
		})
	}
}

func TestDeliveryStateIsNotAffected(t *testing.T) {
	withFixture(t, "by success", checking+oneHost, func(f *fixture) {
		live := f.liveSite()
		live.RecordConnectionFailure(site.Failure{Kind: event.ErrorGreeting, Reply: mail.Reply{Code: 554, Text: "Access denied"}})
		f.test(toBob)
		f.expectFailures(time.Minute)
		f.expectCommands("QUIT", 2)
		if _, refusing := live.Refusal(); !refusing {
			f.t.Error("the refusal has ended")
		}
	})
	withFixture(t, "by failure", checking+oneHost, func(f *fixture) {
		f.reply("a.example DIAL", "hang")
		f.expectFailures(time.Minute, "connection")
		if sites := f.o.Sites.All(); len(sites) > 0 {
			f.t.Errorf("delivery has the state %+v", sites[0].Status())
		}
	})
}
