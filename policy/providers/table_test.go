package providers

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"quorumta/mail"
)

func table(t *testing.T, s Settings) *Table {
	t.Helper()
	table, errs := New(s)
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	return table
}

// match classifies a reply from a host.
func match(t *testing.T, table *Table, host, line string) Class {
	t.Helper()
	reply, ok := ParseReply(line)
	if !ok {
		t.Fatalf("ParseReply(%q) failed", line)
	}
	return table.Classify(Source{Provider: table.ProviderOf(host).Name}, reply)
}

// The file passes the validation for operators' settings, and each provider has limits and sources.
func TestBuiltInTableIsValid(t *testing.T) {
	var s Settings
	d := yaml.NewDecoder(bytes.NewReader(builtInYAML()))
	d.KnownFields(true)
	if err := d.Decode(&s); err != nil {
		t.Fatal(err)
	}
	for _, p := range table(t, s).Providers() {
		if min(p.Connections, p.MessagesPerMinute, p.MessagesPerConnection, p.GrowsTo, len(p.Sources)) < 1 {
			t.Errorf("provider %+v lacks a limit or sources", p)
		}
	}
}

// The expected meanings are model-labelled.
func TestRealReplies(t *testing.T) {
	all := table(t, Settings{})
	for _, name := range []string{"testdata/before.txt", "testdata/after.txt"} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		replies, recognized := 0, 0
		for line := range strings.Lines(string(text)) {
			if line[0] == '#' || line[0] == '\n' {
				continue
			}
			parts := strings.SplitN(line, " | ", 3)
			replies++
			if row := match(t, all, parts[0], parts[2]); string(row.Meaning) == parts[1] {
				recognized++
			} else {
				t.Errorf("rule %q gives the unexpected meaning %q for: %s", ruleName(row), row.Meaning, line)
			}
		}
		t.Logf("%s: %d of %d are understood", name, recognized, replies)
		if replies < 25 {
			t.Errorf("%s has %d replies, want at least 25", name, replies)
		}
	}
}

// The replies come from widely used servers.
func TestActionsForGenericReplies(t *testing.T) {
	all := table(t, Settings{})
	for _, c := range []struct {
		reply mail.Reply
		want  Action
	}{
		{mail.Reply{Code: 452, Enhanced: "4.4.5", Text: "Maximum number of messages per session exceeded."}, NewConnection},
		{mail.Reply{Code: 452, Enhanced: "4.4.5", Text: "enough for one session"}, NewConnection},
		{mail.Reply{Code: 421, Text: "too many messages in this connection"}, NewConnection},
		{mail.Reply{Code: 421, Text: "Max message per connection reached, closing transmission channel"}, NewConnection},
		{mail.Reply{Code: 432, Enhanced: "4.3.2", Text: "Concurrent connections limit exceeded"}, FewerConnections},
		{
			mail.Reply{
				Code: 421, Enhanced: "4.3.2", Text: "The maximum number of concurrent connections has exceeded a limit, closing transmission channel",
			}, FewerConnections,
		},
		{mail.Reply{Code: 421, Enhanced: "4.7.0", Text: "mx Error: too many connections from 192.0.2.1"}, FewerConnections},
		{mail.Reply{Code: 421, Text: "too many concurrent SMTP connections; please try again later"}, FewerConnections},
		{mail.Reply{Code: 421, Enhanced: "4.3.2", Text: "busy"}, FewerOrNextHost},
		{mail.Reply{Code: 421, Enhanced: "4.7.28", Text: "Gmail has detected an unusual rate of unsolicited mail originating\nfrom your IP address."}, Slow},
		{
			mail.Reply{
				Code: 421, Enhanced: "4.7.0", Text: "[TSS04] Messages from 192.0.2.1 temporarily deferred due to unexpected volume or user complaints",
			}, Slow,
		},
		{mail.Reply{Code: 421, Enhanced: "4.7.0", Text: "Try again later, closing connection."}, Slow},
		{mail.Reply{Code: 450, Enhanced: "4.7.1", Text: "Error: too much mail from 192.0.2.1"}, Slow},
		{mail.Reply{Code: 450, Enhanced: "4.7.1", Text: "Error: too many recipients from 192.0.2.1"}, Slow},
		{mail.Reply{Code: 451, Enhanced: "4.7.651", Text: "The mail server [192.0.2.1] has been temporarily rate limited due to IP reputation."}, Slow},
		{mail.Reply{Code: 452, Text: "4.1.0 requested action aborted: rate limit exceeded, try again later"}, Slow},
		{mail.Reply{Code: 451, Enhanced: "4.7.1", Text: "Try again later"}, Wait},
		{mail.Reply{Code: 450, Text: "Please try again later"}, Wait},

		{mail.Reply{Code: 451, Enhanced: "4.7.1", Text: "Greylisting in action, please come back later"}, Retry},
		{mail.Reply{Code: 450, Enhanced: "4.2.0", Text: "Recipient address rejected: Greylisted"}, Retry},
		{mail.Reply{Code: 452, Enhanced: "4.2.2", Text: "The recipient's inbox is out of storage space."}, Retry},
		{
			mail.Reply{
				Code: 450, Enhanced: "4.2.1", Text: "The user you are trying to contact is receiving mail at a rate that prevents additional messages",
			}, Retry,
		},
		{mail.Reply{Code: 452, Enhanced: "4.5.3", Text: "Too many recipients"}, Retry},
		{mail.Reply{Code: 452, Enhanced: "4.3.1", Text: "Insufficient system storage"}, Retry},
		{mail.Reply{Code: 451, Enhanced: "4.3.0", Text: "Temporary lookup failure"}, Retry},
		{mail.Reply{Code: 451, Text: "Temporary local problem - please try later"}, Retry},
		{mail.Reply{Code: 421, Text: "Service not available, closing transmission channel"}, Retry},
		{mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "rate limit exceeded"}, GiveUp},
		{mail.Reply{Text: "connection refused"}, ""},
		{mail.Reply{Code: 452, Enhanced: "4.4.5"}, NewConnection},
		{mail.Reply{Code: 250, Text: "no rate limit"}, ""},
	} {
		if got := all.Classify(Source{}, c.reply); got.Action != c.want {
			t.Errorf("Classify(%s) = %q by rule %q, want %q", c.reply, got.Action, ruleName(got), c.want)
		}
	}
}

func TestOnlyReplyCodeDecidesFailure(t *testing.T) {
	for _, a := range Actions {
		all := table(t, Settings{Replies: []Rule{{Name: "all", Match: ".", Meaning: Policy, Action: a.Name}}})
		if do := match(t, all, "mx.example", "450 no").Action; do == GiveUp || do == Suppress {
			t.Errorf("action %s becomes %s after a temporary reply, want one that does not fail the recipient", a.Name, do)
		}
		if do := match(t, all, "mx.example", "550 no").Action; do == Retry || do == Wait ||
			do == NewConnection || do == FewerConnections || do == FewerOrNextHost {
			t.Errorf("action %s becomes %s after a permanent reply, want one that does not retry", a.Name, do)
		}
	}
}

func TestProviderMustOwnAllHosts(t *testing.T) {
	all := table(t, Settings{})
	for hosts, want := range map[string]string{
		"gmail-smtp-in.l.google.com ALT1.aspmx.l.Google.com. aspmx2.googlemail.com": "gmail",
		"mx.other.example gmail-smtp-in.l.google.com":                               "", "aspmx.l.google.com mta5.am0.yahoodns.net": "",
		"notgoogle.com": "", "google.com.other.example": "", "": "",
	} {
		if got := all.ProviderOf(strings.Fields(hosts)...).Name; got != want {
			t.Errorf("ProviderOf(%s) = %q, want %q", hosts, got, want)
		}
	}
}

// Senders choose addresses, and a provider's customers write reply texts.
func TestUntrustedTextCannotTriggerThrottling(t *testing.T) {
	all := table(t, Settings{})
	for _, line := range []string{
		"451 4.3.0 <rate-limit@gmail.com>: lookup failed",
		`451 4.3.0 <"a@b> too fast \" slow down"@gmail.com>: lookup failed`,
		"451 4.3.0 <ann@throttle.example>: lookup failed",
		"550 5.7.1 421 4.7.28 unusual rate, listed at spamhaus - gcdp ID - gsmtp",
	} {
		if row := match(t, all, "aspmx.l.google.com", line); row.Action != Retry && row.Action != GiveUp {
			t.Errorf("Classify(%s) = %s by rule %s, want retry or give_up", line, row.Action, ruleName(row))
		}
	}
}

func TestSettingsOverrideBuiltInTable(t *testing.T) {
	const gmail, fast = "aspmx.l.google.com", "421 4.7.28 an unusual rate of mail"
	for name, c := range map[string]struct {
		settings Settings
		want     Action
	}{
		"as it comes":     {Settings{}, Pause},
		"another action":  {Settings{Replies: []Rule{{Name: "gmail-address-rate", Action: Wait}}}, Wait},
		"another meaning": {Settings{Replies: []Rule{{Name: "gmail-address-rate", Meaning: "trouble"}}}, Retry},
		"a new row":       {Settings{Replies: []Rule{{Name: "mine", Match: "UNUSUAL", Meaning: "busy"}}}, FewerOrNextHost},
		"a row is off":    {Settings{Replies: []Rule{{Name: "gmail-address-rate", Off: true}}}, Slow},
		"provider is off": {Settings{Providers: []Provider{{Name: "gmail", Off: true}}}, Slow},
		"a new provider":  {Settings{Providers: []Provider{{Name: "mine", Hosts: []string{"*.L.google.com."}}}}, Slow},
		"general":         {Settings{Use: "general"}, Slow},
		"general and one": {Settings{Use: "general", Providers: []Provider{{Name: "gmail"}}}, Pause},
		"none":            {Settings{Use: "none"}, ""},
	} {
		if row := match(t, table(t, c.settings), gmail, fast); row.Action != c.want {
			t.Errorf("%s: action = %q by rule %q, want %q", name, row.Action, ruleName(row), c.want)
		}
	}
	p := table(t, Settings{Providers: []Provider{{Name: "yahoo", Connections: 3}}}).ProviderOf("mta5.am0.yahoodns.net")
	if p.Connections != 3 || p.MessagesPerConnection != 20 {
		t.Errorf("ProviderOf() = %+v, want 3 connections and the built-in 20 messages per connection", p)
	}
}

func TestSettingsErrorsHavePaths(t *testing.T) {
	for path, s := range map[string]Settings{
		"use":                   {Use: "off"},
		"providers[0]":          {Providers: []Provider{{Name: "gmial", Connections: 3}}},
		"providers[0].name":     {Providers: []Provider{{Name: "a/b", Hosts: []string{"a.example"}}}},
		"providers[0].hosts[0]": {Providers: []Provider{{Name: "a", Hosts: []string{"a b"}}}},
		"providers[1].name":     {Providers: []Provider{{Name: "gmail"}, {Name: "gmail"}}},
		"replies[0]":            {Replies: []Rule{{Name: "gmail-rat", Action: Wait}}},
		"replies[0].match":      {Replies: []Rule{{Name: "rate", Match: "("}}},
		"replies[0].do":         {Replies: []Rule{{Name: "rate", Action: "drop"}}},
		"replies[0].scope":      {Replies: []Rule{{Name: "rate", Scope: "world"}}},
		"replies[0].means":      {Replies: []Rule{{Name: "a", Match: "a", Meaning: "fast"}}},
		"replies[0].provider":   {Replies: []Rule{{Name: "a", Match: "a", Meaning: TooFast, Provider: "google"}}},
	} {
		if _, errs := New(s); len(errs) != 1 || errs[0].Path != path {
			t.Errorf("New() with an invalid %s = %+v, want one fault at that path", path, errs)
		}
	}
}
