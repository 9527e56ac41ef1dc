package suspension

import (
	"testing"
	"time"

	"quorumta/mail"
)

func TestListMatchesSuspensionsAndLessons(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	var b List
	if !b.IsEmpty() || b.MailSuspensionKey(mail.Address{Local: "a", Domain: "x"}, "l", "d", now) != "" {
		t.Error("an empty List reports a suspension")
	}
	l := Throttle{Site: "key", Connections: 3, Until: now.Add(time.Minute)}
	ends := b.Set([]Entry{
		{Key: Key(SubjectSender, "X.example."), Until: now.Add(time.Hour)},
		{Key: Key(SubjectSite, "key")},
		{Key: l.Key(), Value: l.Value(), Until: l.Until},
		{Key: "suspend/nothing/x"}, {Key: "learnt/x", Value: "{"}, {Key: "other/x"},
	})
	if !ends.Equal(l.Until) {
		t.Errorf("Set() = %v, want the lesson's expiry", ends)
	}
	if from := (mail.Address{Local: "a", Domain: "x.EXAMPLE"}); b.MailSuspensionKey(from, "", "d", now) != "suspend/sender/x.example" ||
		b.MailSuspensionKey(from, "", "d", now.Add(time.Hour)) != "" {
		t.Error("a suspended sender domain must match until it expires, and not afterward")
	}
	if b.MailSuspensionKey(mail.Address{}, "", "d", now) != "" || b.SiteSuspensionKey("key", nil, now) != "suspend/site/key" ||
		b.SiteSuspensionKey("other", []string{"h"}, now) != "" {
		t.Error("a suspended site must match only its own key")
	}
	b.Set([]Entry{
		{Key: Key(SubjectDomain, "@B\u00fccher.example.")}, {Key: Key(SubjectSender, "<News@corp.example>")}, {Key: "suspend/domain/m\u00fcller.example"},
	})
	for domain, want := range map[string]bool{"b\u00fccher.example": true, "xn--bcher-kva.example": true, "xn--mller-kva.example": true, "example": false} {
		if got := b.MailSuspensionKey(mail.Address{}, "", domain, now) != ""; got != want {
			t.Errorf("domain %s suspended = %v, want %v", domain, got, want)
		}
	}
	if b.MailSuspensionKey(mail.Address{Local: "NEWS", Domain: "corp.example"}, "", "d", now) == "" ||
		b.MailSuspensionKey(mail.Address{Local: "x", Domain: "corp.example"}, "", "d", now) != "" {
		t.Error("a suspended sender must match in any case, and not match other senders")
	}
	b.Set([]Entry{{Key: l.Key(), Value: l.Value(), Until: l.Until}})
	if got := b.Throttles("key", now); len(got) != 1 || got[0].Connections != 3 || len(b.Throttles("key", l.Until)) != 0 {
		t.Errorf("Throttles() = %+v, want one lesson with 3 connections until it expires", got)
	}
}

func TestLoginSuspensionMatchesAnySpelling(t *testing.T) {
	for _, name := range []string{"Ann@Bücher.example", " ann@XN--bcher-kva.example.", "ann@bücher.example"} {
		var b List
		b.Set([]Entry{{Key: Key(SubjectLogin, name)}})
		if b.MailSuspensionKey(mail.Address{}, "ann@xn--bcher-kva.example", "x.example", time.Now()) == "" {
			t.Errorf("the suspension of %q does not match the login", name)
		}
	}
}

// At any other domain, the same user name is a different login.
func TestLoginSuspensionIgnoresRelayDomain(t *testing.T) {
	now := time.Now()
	b := List{domains: mail.RelayDomains("mail.corp.example")}
	for _, x := range []struct {
		suspended, login string
		matches          bool
	}{
		{"bob", "bob@corp.example", true}, {"bob", "bob@mail.corp.example", true}, {"Bob@Corp.example", "bob", true}, {"bob", "bob", true},
		{"bob", "bob@customer.example", false}, {"bob@customer.example", "bob", false}, {"bob", "ann@corp.example", false},
	} {
		b.Set([]Entry{{Key: Key(SubjectLogin, x.suspended)}})
		want := ""
		if x.matches {
			want = Key(SubjectLogin, x.suspended)
		}
		if key := b.MailSuspensionKey(mail.Address{}, x.login, "else.example", now); key != want {
			t.Errorf("Mail() for %s with %s suspended = %q, want %q", x.login, x.suspended, key, want)
		}
	}
}

// A backend may authenticate bob@customer.example as the account bob.
func TestLoginSuspensionCoversAccountAliases(t *testing.T) {
	b := List{accounts: func(login string) []string {
		if login == "bob@customer.example" {
			return []string{"bob", login}
		}
		return []string{login}
	}}
	b.Set([]Entry{{Key: Key(SubjectLogin, "bob")}})
	for login, want := range map[string]string{"bob@customer.example": Key(SubjectLogin, "bob"), "bob@other.example": ""} {
		if key := b.MailSuspensionKey(mail.Address{}, login, "else.example", time.Now()); key != want {
			t.Errorf("Mail() for %s = %q, want %q", login, key, want)
		}
	}
}

// A suspended application matches only its own kind, in any spelling, until the suspension expires.
func TestApplicationSuspensionMatchesItsKind(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	var b List
	b.Set([]Entry{{Key: Key(SubjectApplication, "Shop"), Until: now.Add(time.Hour)}, {Key: Key(SubjectApplication, "client:2001:DB8:0::1")}})
	for text, want := range map[string]bool{"shop": true, "login:shop": false, "crm": false, "client:2001:db8::1": true, "system:relay": false} {
		a, err := mail.ParseApplication(text)
		if got := b.ApplicationSuspensionKey(a, now); err != nil || (got == "suspend/application/"+text) != want {
			t.Errorf("Application(%s) = %q, %v, want suspended = %v", text, got, err, want)
		}
	}
	if b.ApplicationSuspensionKey(mail.NamedApplication("shop"), now.Add(time.Hour)) != "" ||
		b.MailSuspensionKey(mail.Address{}, "shop", "x.example", now) != "" {
		t.Error("the suspension of an application outlasts its expiry, or matches a login")
	}
	if _, _, ok := ParseKey(Key(SubjectApplication, "no such thing")); ok {
		t.Error("an invalid application has a valid key")
	}
}

// A suspension and a pause of one application each last until their own end.
func TestPauseIsIndependentOfSuspension(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	suspended, paused := Key(SubjectApplication, "shop"), ApplicationKey("shop", "lena", true)
	for _, c := range []struct {
		suspendedFor, pausedFor time.Duration
		want                    string
	}{{3 * time.Hour, time.Hour, suspended}, {time.Hour, 3 * time.Hour, paused}, {time.Hour, time.Hour, ""}} {
		var b List
		b.Set([]Entry{{Key: suspended, Until: now.Add(c.suspendedFor)}, {Key: paused, Until: now.Add(c.pausedFor)}})
		if got := b.ApplicationSuspensionKey(mail.NamedApplication("shop"), now.Add(2*time.Hour)); got != c.want {
			t.Errorf("suspended for %v and paused for %v: after 2 hours, the key is %q, want %q", c.suspendedFor, c.pausedFor, got, c.want)
		}
		if got := b.ApplicationSuspensionKey(mail.NamedApplication("crm"), now); got != "" {
			t.Errorf("another application is suspended by %s", got)
		}
	}
}
