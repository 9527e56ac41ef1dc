package counters

import (
	"context"
	"encoding/base64"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"quorumta/admin/api"
	"quorumta/security/login"
	"quorumta/toolchain/simulation"
)

// anyUserBackend accepts the password "right" for every account.
type anyUserBackend struct{ singleUserBackend }

func (anyUserBackend) Check(_ context.Context, _ []string, name, password string) (string, error) {
	if password == "right" {
		return name, nil
	}
	return "", nil
}

// sharedAddress sends logins from one address to two nodes in turn, which share only their counters.
type sharedAddress struct {
	nodes [2]testServer
	turn  int
}

func newSharedAddress(t *testing.T) *sharedAddress {
	r := newTestServer(t, load(t, t.TempDir(), toAll+"rates: [{name: guessing, per: client.ip, failed_logins: 5/1h}]\n"))
	a := &sharedAddress{nodes: [2]testServer{r, r}}
	for i := range a.nodes {
		a.nodes[i].policy.Logins = NewLoginGuard(anyUserBackend{}, r.policy.Rates, r.by, new(login.Lockout), nil, slog.New(slog.DiscardHandler))
	}
	return a
}

// logIn checks the reply to one login attempt.
func (a *sharedAddress) logIn(name, password, want string) {
	a.turn++
	r := a.nodes[a.turn%2]
	r.t.Helper()
	out := r.runSession(simulation.Client{TLS: true}, "EHLO x", "AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00"+name+"\x00"+password)))
	if !strings.Contains(out, "< "+want+" ") {
		r.t.Errorf("AUTH as %s with %q: want %s, got\n%s", name, password, want, out)
	}
}

func TestStalePasswordLocksOutNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newSharedAddress(t)
		for range 20 {
			a.logIn("wiki", "old", "535")
		}
		a.logIn("newcomer", "right", "235")
		a.logIn("wiki", "right", "235")
	})
}

func TestGuesserDoesNotLockOutKnownAccountsAtItsAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newSharedAddress(t)
		a.logIn("erp", "right", "235")
		for i := range 5 {
			a.logIn("wiki", fmt.Sprint("guess", i), "535")
		}
		a.logIn("wiki", "right", "454")
		a.logIn("erp", "right", "235") // at the other node

		// The exemption allows only a few guesses, even if the real client logs in between them.
		a.logIn("erp", "guess1", "535")
		a.logIn("erp", "right", "235")
		a.logIn("erp", "guess2", "535")
		a.logIn("erp", "guess3", "454")

		list, err := a.nodes[0].by.listCounts(t.Context(), api.RatesRequest{Limit: 10})
		if err != nil || len(list.Counts) != 1 || list.Counts[0].Rate != "guessing" {
			t.Errorf("listCounts() = %+v, %v; want only the configured rate", list, err)
		}
	})
}

// Occasional typing errors must not add up to the loss of the exemption.
func TestSuccessfulLoginForgivesFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newSharedAddress(t)
		for i := range 3 {
			a.logIn("erp", "right", "235")
			a.logIn("erp", fmt.Sprint("typo", i), "535")
		}
		a.logIn("wiki", "guess1", "535")
		a.logIn("wiki", "guess2", "535")
		a.logIn("newcomer", "right", "454")
		a.logIn("erp", "right", "235")
	})
}
