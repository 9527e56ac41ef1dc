package smtp_test

import (
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorumta/internal/formatversion"
	"quorumta/internal/rpc"
	"quorumta/policy/applications"
	"quorumta/security/credential"
	"quorumta/smtp"
)

// credentialServer accepts logins without TLS. Its only rule accepts the mail of the user billing to privileged.example.
type credentialServer struct {
	*testServer
	store  *credential.Store
	policy smtp.Policy
	// rejectedUser is the user name of the last failed login.
	rejectedUser atomic.Value
}

func openWithCredentials(t testing.TB, entries ...*applications.Entry) *credentialServer {
	h := &credentialServer{policy: testPolicy(t, `client.login == "billing" && rcpt.domain == "privileged.example"`)}
	h.policy.Logins = fakeLogins{}
	h.policy.Applications = applications.NewSet(entries, h.policy.Env)
	h.testServer = open(t, func(o *smtp.Options) {
		h.store = credential.New(rpc.Handlers{}, credential.Options{
			Entries: o.Queue.Entries(), Now: time.Now, FormatVersion: func() int { return formatversion.Newest },
		})
		o.Credentials = h.store
		o.Policy = h.policy
		o.Listeners[0].Logins = []string{"staff"}
		o.Listeners[0].Options.PlaintextLogins = "loopback"
		o.OnRejected = func(r smtp.Rejection) { h.rejectedUser.Store(r.User) }
	})
	return h
}

func (h *credentialServer) add(application string) (credential.Ref, string) {
	h.t.Helper()
	c, secret, err := h.store.Add(h.t.Context(), application, "ann", 0)
	if err != nil {
		h.t.Fatal(err)
	}
	return c.Ref, secret
}

func (h *credentialServer) logIn(name, password, want string) *client {
	h.t.Helper()
	c := h.dial()
	c.expectReply("220")
	c.command("EHLO x", "250")
	c.command(plain(name, password), want)
	return c
}

func (h *credentialServer) setEntries(entries ...*applications.Entry) {
	h.policy.Applications = applications.NewSet(entries, h.policy.Env)
	h.server.SetPolicy(h.policy)
}

func TestCredentialRelaysOnlyAsItsApplication(t *testing.T) {
	t.Parallel()
	h := openWithCredentials(t, &applications.Entry{Name: "billing"}, &applications.Entry{Name: "staff", Users: []string{"billing"}})
	ref, secret := h.add("billing")
	c := h.logIn("Billing", secret, "235")
	c.command("MAIL FROM:<invoices@corp.example>", "250") // the backend's senders would forbid it
	c.command("RCPT TO:<b@privileged.example>", "250")
	c.command("DATA", "354")
	a := h.accepted(idOf(t, c.command("From: invoices@corp.example\r\n\r\nx\r\n.", "250")))
	if a.Owner().Name != "billing" || a.Client.Credential != ref.ID || a.Client.Login != "application:billing" || a.Rules[0] != "application:billing" {
		t.Errorf("the message was stored as %+v, want it accepted by the entry, and with the credential's ID", a)
	}
	h.logIn("staff", secret, "535")
	h.logIn("application:billing", "sesame", "535")
	h.logIn(secret, secret, "535").command("NOOP", "250")
	if log := h.log.String(); strings.Contains(log, secret) || h.rejectedUser.Load() == secret || !strings.Contains(log, "credential="+ref.ID) {
		t.Errorf("the secret was recorded, or the ID was not:\n%s", log)
	}
}

func TestRevocationEndsOpenSessions(t *testing.T) {
	t.Parallel()
	h := openWithCredentials(t, &applications.Entry{Name: "billing"})
	ref, secret := h.add("billing")
	_, other := h.add("billing")
	idle, sending, unaffected := h.logIn("billing", secret, "235"), h.logIn("billing", secret, "235"), h.logIn("billing", other, "235")
	sending.command("MAIL FROM:<>", "250")
	sending.command("RCPT TO:<b@example.org>", "250")
	sending.command("DATA", "354")
	if err := h.store.Revoke(t.Context(), ref); err != nil {
		t.Fatal(err)
	}
	sending.command("Subject: x\r\n\r\nx\r\n.", "421 4.7.0")
	idle.command("MAIL FROM:<>", "421 4.7.0")
	unaffected.send("Subject: x\r\n\r\nx\r\n")
	h.logIn("billing", secret, "535")
	if count := h.count(); count != 1 {
		t.Errorf("%d messages are queued, want 1", count)
	}

	h.setEntries()
	unaffected.command("MAIL FROM:<>", "421 4.7.0")
	h.logIn("billing", other, "535")
	h.setEntries(&applications.Entry{Name: "billing"})
	h.logIn("billing", other, "235")
}

func TestOnlyFrom(t *testing.T) {
	t.Parallel()
	elsewhere := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	for name, x := range map[string]struct {
		entry             applications.Entry
		credential, login string
	}{
		"no networks":       {applications.Entry{}, "235", "235"},
		"other clients":     {applications.Entry{Networks: elsewhere}, "535", "235"},
		"its clients":       {applications.Entry{NamedNetworks: []string{"loopback"}}, "235", "235"},
		"another network":   {applications.Entry{NamedNetworks: []string{"loopback"}, OnlyFrom: &applications.Networks{Prefixes: elsewhere}}, "535", "535"},
		"overrides clients": {applications.Entry{Networks: elsewhere, OnlyFrom: &applications.Networks{Names: []string{"loopback"}}}, "235", "235"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			x.entry.Name = "billing"
			x.entry.Users = []string{"erp"}
			h := openWithCredentials(t, &x.entry)
			_, secret := h.add("billing")
			h.logIn("billing", secret, x.credential)
			h.logIn("ann", "sesame", "235") // the entry does not list this user, whatever its address
			c := h.logIn("erp", "sesame", x.login)
			if x.login == "235" {
				h.setEntries(&applications.Entry{Name: "billing", Users: []string{"erp"}, OnlyFrom: &applications.Networks{Prefixes: elsewhere}})
				c.command("MAIL FROM:<>", "250")
				c.command("RCPT TO:<b@example.org>", "550 5.7.1 Access denied")
			}
		})
	}
}
