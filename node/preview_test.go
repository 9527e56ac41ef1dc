package node

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin/rejectlog"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/security/login"
	"quorumta/toolchain/preview"
)

const (
	rejectBob   = `rcpt: [{name: r, if: "rcpt.local == 'bob'", do: reject}]`
	otherRouter = `routers: [{name: other, hosts: [a.example]}]`
	largerLimit = `limits: {message: 60MB}`
)

func deliveredBy(router string) event.Event {
	return &event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Router: router}}
}

// Mail counts as unknown unless a configuration that was in effect when it arrived reproduces its record.
func TestPreviewChecksItself(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "", deliveredBy("smarthost"))
	base := func(until time.Duration) func(*preview.Options) {
		return func(o *preview.Options) {
			o.Earlier = []preview.EarlierConfig{
				{Until: time.Now().Add(until), Open: func(context.Context) (*preview.Configuration, error) { return f.compile(t, ""), nil }},
			}
		}
	}
	for _, x := range []struct {
		name, current string
		edit          func(*preview.Options)
		unknown       int
	}{
		{"the same result", "dns: {}", nil, 0},
		{"another verdict", rejectBob, nil, 1},
		{"another router", otherRouter, nil, 1},
		{"another alias", `routers: [{name: r, redirect: {files: [aliases]}}]`, nil, 1},
		{"another sender", `rewrites: [{name: w, to: "'x@corp.example'", in: [envelope_from]}]`, nil, 1},
		{"a hold", `content: [{name: r, do: hold}]`, nil, 1},
		{"handled by an earlier configuration", rejectBob, base(0), 0},
		{"after the earlier configuration", rejectBob, base(-time.Hour), 1},
	} {
		if got := f.preview(t, x.current, x.current+", "+largerLimit, x.edit); got.Unknown != x.unknown || got.Changed != 0 {
			t.Errorf("%s: %s Want %d unknown and no changes", x.name, got.Summary, x.unknown)
		}
	}
}

// Mail counts as unknown if its router now gives another host, as after an edit to a table.
func TestPreviewChecksHosts(t *testing.T) {
	t.Parallel()
	const current = `lookups: [{name: hashes, file: hashes}, {name: routes, file: routes}], routers: [{name: table, hosts: ["${lookups.routes.find(rcpt)}"]}]`
	first := []uint32{0}
	delivered := func(host string) event.Event {
		return &event.Delivered{Recipients: first, Attempt: event.Attempt{Router: "table", Host: host}}
	}
	deferred := &event.Deferred{Recipients: first, Attempt: event.Attempt{Router: "table", Host: "old.example"}, Error: event.ErrorRefused}
	for _, x := range []struct {
		name, entry string
		events      []event.Event
		unknown     int
	}{
		{"the same host", "[new.example]", []event.Event{delivered("new.example")}, 0},
		{"another host", "[new.example]", []event.Event{delivered("old.example")}, 1},
		{"deferred by another host", "[new.example]", []event.Event{deferred}, 1},
		{"delivered after the edit", "[new.example]", []event.Event{deferred, delivered("new.example")}, 0},
		{"rerouted", "[new.example]", []event.Event{&event.Rerouted{Hosts: []string{"old.example"}}, deliveredBy(route.OverrideName)}, 0},
		{"completed by the search list", "[new]", []event.Event{delivered("new.corp.example")}, 0},
		{"an MX host", "new.example", []event.Event{delivered("mx.else.example")}, 0},
	} {
		f := newPreviewFixture(t)
		f.write(t, "routes", []byte("dest.example smtp:"+x.entry+"\n"))
		f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "", x.events...)
		got := f.preview(t, current, current+", "+largerLimit, nil)
		if got.Unknown != x.unknown || got.Changed != 0 {
			t.Errorf("%s: %s Want %d unknown and no changes", x.name, got.Summary, x.unknown)
		}
		if caveats := strings.Join(got.Notes, "\n"); !strings.Contains(caveats, "Router table computes its hosts") || strings.Contains(caveats, "smarthost") {
			t.Errorf("%s: notes = %q, want one about the ports of router table only", x.name, caveats)
		}
	}
}

// The preview covers authenticated mail and outbound changes after the content has been deleted.
func TestPreviewWithoutContent(t *testing.T) {
	t.Parallel()
	const people = `logins: [{name: people, plain: true, password: lookups.hashes.get(login)`
	f := newPreviewFixture(t)
	f.writeKeys(t, "a.key")
	for _, inputs := range []policy.RecordedInput{"login=people", ""} { // older versions do not record the backend
		f.history = fakeHistory{}
		a := f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, inputs)
		a.Client.Login, a.Client.IP = "ann", "203.0.113.1"
		for _, x := range []struct {
			after            string
			changed, unknown int
			unevaluated      string
		}{
			{largerLimit, 0, 0, ""},
			{`rcpt: [{name: r, if: "client.login == 'ann'", do: reject}]`, 1, 0, ""},
			{people + `, senders: "'bob'"}]`, 1, 0, ""},
			{people + `, senders: address.local}]`, 0, 0, ""},
			{`lookups: [{name: hashes, file: empty}]`, 1, 0, ""},
			{`lookups: [{name: hashes, file: other-hashes}]`, 0, 1, ""},
			{`lookups: [{name: hashes, file: other-hashes}], routers: [{name: a, redirect: {files: [aliases]}}]`, 1, 0, ""},
			{`lookups: [{name: hashes, file: other-hashes}], dkim: [{name: d, selector: "'s'", key: "'a.key'"}]`, 1, 0, ""},
			{`logins: [{name: people, saslauthd: /run/mux}]`, 0, 1, "logins[people].plain logins[people].saslauthd"},
			{`dkim: [{name: d, selector: "'s'", key: "'a.key'"}]`, 1, 0, ""},
			{`dkim: [{name: d, selector: "'s'", key: "'a.key'", if: "from.local == 'bob'"}]`, 0, 0, ""},
			{`rewrites: [{name: w, to: "'x@corp.example'", in: [from]}]`, 1, 0, ""},
			{`rewrites: [{name: w, to: "'x@corp.example'", in: [to]}]`, 0, 1, ""},
			{`limits: {received: 5}`, 0, 0, "limits.received"},
		} {
			got := f.preview(t, "", x.after, nil)
			if listed := strings.Join(slices.Sorted(slices.Values(got.Unevaluated)), " "); got.Changed != x.changed ||
				got.Unknown != x.unknown || listed != x.unevaluated {
				t.Errorf("inputs %q, %s: %s Not evaluated: %q. Want %+v", inputs, x.after, got.Summary, listed, x)
			}
			if said, want := strings.Count(strings.Join(got.Notes, ""), "logs in with the new password"), strings.Count(x.after, "other-hashes"); said != want {
				t.Errorf("inputs %q, %s: notes %q state the assumed login %d times, want %d", inputs, x.after, got.Notes, said, want)
			}
		}
	}
}

// Failures whose cause has gone are not part of the failure rate that a trial tolerates.
func TestPreviewOmitsPastFaults(t *testing.T) {
	t.Parallel()
	retried := &event.Delivered{Recipients: []uint32{0}, Attempt: event.Attempt{Number: 2, Router: "smarthost"}}
	for _, x := range []struct {
		kind       event.ErrorKind
		rolledBack bool
		want       float64
	}{{event.ErrorRecipient, false, 1}, {event.ErrorRecipient, true, 0}, {event.ErrorAuth, false, 0}, {event.ErrorInternal, false, 0}} {
		f := newPreviewFixture(t)
		f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "", &event.Deferred{Recipients: []uint32{0}, Error: x.kind}, retried)
		got := f.preview(t, "", largerLimit, func(o *preview.Options) {
			o.Earlier = []preview.EarlierConfig{{Until: time.Now(), RolledBack: x.rolledBack}}
		})
		if got.Before.Undelivered != x.want {
			t.Errorf("%+v: the failure rate is %v", x, got.Before.Undelivered)
		}
	}
}

// attribution returns the Attribution for two variants of previewBase.
func (f *previewFixture) attribution(t *testing.T, lastGood, trial string) *preview.Attribution {
	_, changes := changesBetween(t, trial, lastGood)
	a, err := preview.NewAttribution(f.compile(t, trial), f.compile(t, lastGood), changes, &f.history)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.Close)
	return a
}

// A rejection counts against a configuration on trial only if the last known good one would not have given it.
func TestRejectionsAreAttributed(t *testing.T) {
	t.Parallel()
	const (
		known, relay, untrusted = "198.51.100.7", "192.0.2.9", "203.0.113.1"
		closed                  = `connect: [{name: r, do: reject}]`
		limited                 = `rates: [{name: r, messages: 1000/1h}]`
		listed                  = `rcpt: [{name: r, if: "dnsbl('bl.example', client.ip) != ''", do: reject}]`
	)
	f := newPreviewFixture(t)
	f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "").Client.IP = known
	for _, x := range []struct {
		name, lastGood, trial, client, stage string
		caused                               bool
	}{
		{"a new rule", "", rejectBob, relay, "rcpt", true},
		{"relaying denied", "", largerLimit, untrusted, "rcpt", false},
		{"a new rule that only comes first", "", rejectBob, untrusted, "rcpt", false},
		{"an unchanged rule", rejectBob, rejectBob + ", " + largerLimit, relay, "rcpt", false},
		{"an unchanged rate limit", limited, limited + ", " + largerLimit, relay, "mail", false},
		{"a lookup that fails under both", listed, listed + ", " + largerLimit, known, "rcpt", false},
		{"a new lookup that fails", "", listed, relay, "rcpt", true},
		{"an unrecorded lookup for a known client", listed, rejectBob, known, "rcpt", true},
		{"an unrecorded lookup for an untrusted client", listed, rejectBob, untrusted, "rcpt", false},
		{"the connection of a client that may relay", "", closed, relay, "connect", true},
		{"the connection of a known client", "", closed, known, "connect", true},
		{"the connection of an untrusted client", "", closed, untrusted, "connect", false},
	} {
		r := rejectlog.Rejection{At: time.Now(), Count: 1, Stage: x.stage, Reply: "550 5.7.1 no", Inputs: "tls=false", Client: x.client, Listener: "mx"}
		if x.stage != "connect" {
			r.From = "ann@corp.example"
		}
		if x.stage == "rcpt" {
			r.To = []string{"bob@dest.example"}
		}
		if got := f.attribution(t, x.lastGood, x.trial).CausedRejection(t.Context(), &r); got != x.caused {
			t.Errorf("%s: CausedRejection() = %v, want %v", x.name, got, x.caused)
		}
	}
}

// Only the mail that was accepted before the push decides whether an outsider's rejections count.
func TestOutsidersCannotCauseRollback(t *testing.T) {
	t.Parallel()
	const (
		spammer, failure = "203.0.113.1", "451 4.3.5 Temporary policy failure"
		ours             = `{name: ours, if: "rcpt.domain == 'dest.example'", do: accept}`
		lastGood         = "rcpt: [" + ours + "]"
	)
	block := func(condition string) string {
		return `rcpt: [{name: r, if: "` + condition + `", do: reject}, ` + ours + "]"
	}
	for _, x := range []struct {
		name, trial, reply string
		// The spammer and another outsider had this many messages accepted.
		spam, other, counted int
	}{
		{"a blocked new client", block("string(client.ip) == '" + spammer + "'"), "", 0, 5, 0},
		{"a blocked client that sent all mail", block("string(client.ip) == '" + spammer + "'"), "", 30, 0, 0},
		{"a blocked sender that sent all mail", block("sender.local == 'spam'"), "", 30, 0, 0},
		{"a closed mailbox that got most mail", block("rcpt.local == 'old'"), "", 30, 1, 0},
		{"a closed mailbox without earlier mail", block("rcpt.local == 'old'"), "", 0, 0, 0},
		{"a new block list", block("dnsbl('bl.example', client.ip) != ''"), "", 30, 0, 0},
		{"a new rate limit", lastGood + ", rates: [{name: r, messages: 1/1h}]", "", 30, 30, 0},
		{"a failing lookup for a new client", block("dnsbl('bl.example', client.ip) != ''"), failure, 0, 5, 0},
		{"a failing lookup for a known client", block("dnsbl('bl.example', client.ip) != ''"), failure, 3, 5, 3},
		{"a misspelled domain", strings.Replace(lastGood, "dest.", "dset.", 1), "", 0, 5, 20},
		{"a misspelled domain behind a gateway", strings.Replace(lastGood, "dest.", "dset.", 1), "", 5, 0, 20},
		{"a rule that rejects everything", block("true"), "", 5, 5, 20},
	} {
		f := newPreviewFixture(t)
		for range x.spam {
			f.history.add(t, "spam@junk.example", []string{"old@dest.example"}, "").Client.IP = spammer
		}
		for range x.other {
			f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "").Client.IP = "198.51.100.7"
		}
		a, counted := f.attribution(t, lastGood, x.trial), 0
		for range 20 {
			r := rejectlog.Rejection{
				At: time.Now(), Count: 1, Stage: "rcpt", From: "spam@junk.example", To: []string{"old@dest.example"}, Reply: cmp.Or(x.reply, "550 5.7.1 no"),
				Inputs: "tls=false", Client: spammer, Listener: "mx",
			}
			if a.CausedRejection(t.Context(), &r) {
				counted++
			}
		}
		if counted != x.counted {
			t.Errorf("%s: %d of 20 rejections count, want %d", x.name, counted, x.counted)
		}
	}
}

// An outsider cannot cause a rollback by writing to addresses that bounce.
func TestOutsidersDeliveryFailures(t *testing.T) {
	t.Parallel()
	const lastGood = `rcpt: [{name: ours, if: "rcpt.domain == 'dest.example'", do: accept}]`
	for _, x := range []struct {
		to     string
		kind   event.ErrorKind
		caused bool
	}{{"nobody", event.ErrorRecipient, false}, {"bob", event.ErrorContent, false}, {"bob", event.ErrorRecipient, true}, {"nobody", event.ErrorAuth, true}} {
		f := newPreviewFixture(t)
		f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "", deliveredBy("smarthost"))
		failed := &event.Failed{Recipients: []uint32{0}, Attempt: event.Attempt{Router: "smarthost"}, Error: x.kind}
		m := f.history.add(t, "spam@junk.example", []string{x.to + "@dest.example"}, "", failed)
		m.Client.IP = "203.0.113.1"
		f.history.messages[0].Records[0].ID = mail.NewMessageID(time.Now().Add(-2*time.Minute), 1, [5]byte{})
		a := f.attribution(t, lastGood, lastGood+`, transports: [{name: smtp, smtp: {max_rcpt: 1}}]`)
		if got := a.CausedDeliveryFailure(t.Context(), m.ID, "smarthost", "smtp"); got != x.caused {
			t.Errorf("CausedDeliveryFailure() for %+v = %v", x, got)
		}
	}
}

// A missing signing key is named by the preview and counts against a configuration on trial, even if the replay
// cannot reproduce the message.
func TestMissingKeyIsTheCause(t *testing.T) {
	t.Parallel()
	const signs = `dkim: [{name: d, selector: "'s'", key: "from.domain + '.key'"}]`
	f := newPreviewFixture(t)
	failed := &event.Deferred{Recipients: []uint32{0}, Attempt: event.Attempt{Router: "smarthost"}, Error: event.ErrorInternal}
	m := f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "", failed)
	for _, before := range []string{"", strings.Replace(signs, "'s'", "'old'", 1), rejectBob} {
		got := f.preview(t, before, signs, nil)
		text := strings.Join(got.Notes, "\n")
		for _, e := range got.Changes {
			text += e.Text
		}
		if strings.Count(text, "the signing key is missing") != 1 || !strings.Contains(text, "corp.example.key") {
			t.Errorf("the preview of a change from %q does not name the missing key once: %s", before, text)
		}
	}
	for _, inputs := range []string{m.Inputs, ""} {
		m.Inputs = inputs
		if !f.attribution(t, "", signs).CausedDeliveryFailure(t.Context(), m.ID, "smarthost", "smtp") {
			t.Errorf("with the inputs %q, the missing key does not count", inputs)
		}
	}
}

func TestLoginAndDeliveryFailuresAreAttributed(t *testing.T) {
	t.Parallel()
	f := newPreviewFixture(t)
	broken := f.attribution(t, "", `lookups: [{name: hashes, file: empty}]`)
	for password, want := range map[string]bool{"word": true, "guess": false} {
		if got := broken.CausedLoginFailure(t.Context(), []string{"people"}, login.Attempt{Login: "ann", Password: password}); got != want {
			t.Errorf("CausedLoginFailure() with password %q = %v, want %v", password, got, want)
		}
	}
	id := f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "").ID
	for _, x := range []struct {
		trial, router string
		caused        bool
	}{
		{largerLimit, "smarthost", false},
		{`routers: [{name: other, if: "rcpt.local == 'eve'", hosts: [a.example]}]`, "smarthost", false},
		{otherRouter, "other", true},
		{`transports: [{name: smtp, smtp: {max_rcpt: 1}}]`, "smarthost", true},
		{`transports: [{name: relay, smtp: {max_rcpt: 1}}]`, "smarthost", false},
	} {
		if got := f.attribution(t, "", x.trial).CausedDeliveryFailure(t.Context(), id, x.router, "smtp"); got != x.caused {
			t.Errorf("%s: CausedDeliveryFailure() = %v, want %v", x.trial, got, x.caused)
		}
	}
}

// What an operator has done to a message does not hide the effect of a change.
func TestPreviewOfReroutedAndEditedMail(t *testing.T) {
	t.Parallel()
	first := []uint32{0}
	standby := event.Attempt{Router: route.OverrideName, Host: "standby.example"}
	deferred := &event.Deferred{Recipients: first, Attempt: event.Attempt{Router: "smarthost", Host: "smart.example"}}
	edit := &event.Edited{Drop: first}
	edit.Add = slices.Grow(edit.Add, 1)[:1]
	edit.Add[0].Address = mail.Address{Local: "carol", Domain: "else.example"}
	for name, events := range map[string][]event.Event{
		"rerouted":           {deferred, &event.Rerouted{Hosts: []string{standby.Host}}, &event.Delivered{Recipients: first, Attempt: standby}},
		"rerouted by domain": {&event.Delivered{Recipients: first, Attempt: standby}},
		"edited":             {deferred, edit, &event.Delivered{Recipients: []uint32{1}, Attempt: event.Attempt{Router: "other"}}},
	} {
		f := newPreviewFixture(t)
		f.history.add(t, "ann@corp.example", []string{"bob@dest.example"}, "", events...)
		for change, want := range map[string]int{largerLimit: 0, rejectBob: 1, `content: [{name: r, do: discard}]`: 1} {
			got := f.preview(t, "dns: {}", change, nil)
			if got.Unknown != 0 || got.Changed != want {
				t.Errorf("%s, %s: %s Want %d changed and none unknown", name, change, got.Summary, want)
			}
		}
	}
}
