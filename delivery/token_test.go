package delivery

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/delivery/egress"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport/smtpclient"
)

// numberedTokens is a token source that issues the next numbered token after each rejection. It fails while
// away is set.
type numberedTokens struct {
	n    atomic.Int64
	down atomic.Bool
}

func (s *numberedTokens) Token(context.Context, string) (string, error) {
	if s.down.Load() {
		return "", errors.New("the token server is away")
	}
	return fmt.Sprint("token", s.n.Load()), nil
}

func (s *numberedTokens) Replace(context.Context, string, string) (string, error) {
	return fmt.Sprint("token", s.n.Add(1)), nil
}

// withTokens starts a test node that authenticates to its smarthost with XOAUTH2.
func withTokens(t *testing.T) (*testNode, *remote, *numberedTokens) {
	t.Helper()
	tokens := &numberedTokens{}
	h := open(t, func(o *Options) {
		o.Sites.Tokens = tokens
		login := egress.Login{User: "me", OAuth: "out", RequiredSecurity: egress.OverClear}
		o.Transports = map[string]site.Transport{
			"smtp": {SMTP: smtpclient.Options{Hostname: "us.example"}, Egress: &egress.Settings{Logins: []egress.Login{login}}},
		}
	})
	hop := h.remote("hop.example")
	hop.ehlo = []string{"PIPELINING", "8BITMIME", "AUTH LOGIN XOAUTH2"}
	h.rules(func(r *Rules) {
		r.Router = table(t, h.testNet, route.Router{Name: "all", Hosts: [][]string{{"hop.example"}}})
	})
	return h, hop, tokens
}

// A rejected token never bounces mail, whichever command the host rejects.
func TestRejectedTokenDoesNotBounceMail(t *testing.T) {
	first := "AUTH XOAUTH2 " + base64.StdEncoding.EncodeToString([]byte("user=me\x01auth=Bearer token0\x01\x01"))
	for name, c := range map[string]struct {
		reply    func(string) string
		story    string
		replaced int64
	}{
		"once":       {always(first, "535 5.7.3 Authentication unsuccessful"), "accepted claimed[0] delivered[0]", 1},
		"always":     {always("AUTH", "535 5.7.3 Authentication unsuccessful"), "accepted deferred[0] 535", 1},
		"for now":    {always("AUTH", "454 4.7.0 Try later"), "accepted deferred[0] 454", 0},
		"at MAIL":    {always("MAIL", "530 5.7.57 Client not authenticated"), "accepted claimed[0] deferred[0] 530", 0},
		"at RCPT":    {always("RCPT", "530 5.7.0 Authentication required"), "accepted claimed[0] deferred[0] 454", 0},
		"at the dot": {always(".", "535 5.7.8 Token expired"), "accepted claimed[0] deferred[0] 454", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, hop, tokens := withTokens(t)
			hop.reply = c.reply
			id := h.submit(nil, "1@there.example")
			time.Sleep(time.Second)
			if story := h.history(id); story != c.story || tokens.n.Load() != c.replaced {
				t.Errorf("%s: history = %q with %d new tokens, want %q and %d", name, story, tokens.n.Load(), c.story, c.replaced)
			}
		})
	}
}

// An MX host does not get credentials that list no hosts. If it demands a login, the mail waits.
func TestCredentialsAreWithheldFromMXHosts(t *testing.T) {
	for command, want := range map[string]string{"AUTH": "accepted claimed[0] delivered[0]", "MAIL": "accepted claimed[0] deferred[0] 530"} {
		synctest.Test(t, func(t *testing.T) {
			h, hop, _ := withTokens(t)
			h.rules(func(r *Rules) { r.Router = table(t, h.testNet, internet()) })
			hop.reply = always(command, "530 5.7.0 Authentication required")
			id := h.submit(nil, "1@hop.example")
			time.Sleep(time.Second)
			if story := h.history(id); story != want {
				t.Errorf("with a refusal of %s, the history is %q, want %q", command, story, want)
			}
		})
	}
}

// Without a token, no connection is made. Mail is delivered within seconds once a token is available.
func TestMailWaitsForAToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, hop, tokens := withTokens(t)
		tokens.down.Store(true)
		id := h.submit(nil, "1@there.example")
		time.Sleep(2 * time.Minute)
		m, _, err := h.Show(t.Context(), id)
		if err != nil || !strings.Contains(m.Recipients[0].Reply.Text, "the token server is away") || hop.connections > 0 {
			t.Fatalf("Show() = %+v, %v with %d connections; want the token error and no connection", m, err, hop.connections)
		}
		tokens.down.Store(false)
		time.Sleep(10 * time.Second)
		eachOnce(t, 1, hop)
	})
}
