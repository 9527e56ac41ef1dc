package certs

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"testing"
	"time"

	"quorumta/config/value"
	"quorumta/node/certs/acmetest"
	"quorumta/node/pki"
)

// TestCertificateIsIssuedForBothChallengeTypes also checks that a name that resolves elsewhere fails.
func TestCertificateIsIssuedForBothChallengeTypes(t *testing.T) {
	ca := acmetest.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var a challengeResponder
	var serving sync.WaitGroup
	at := func(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
	serving.Go(func() {
		a.serve(ctx, value.ChallengeListeners{HTTP: at(ca.HTTPPort), TLS: at(ca.TLSPort)}, slog.New(slog.DiscardHandler))
	})
	defer serving.Wait()
	defer cancel()
	key, err := pki.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	wants := &value.ACME{Directory: ca.DirectoryURL, CA: ca.RootsFile, Contact: "postmaster@corp.example"}
	client, err := newClient(wants, key)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second time, the account already exists
		if err := registerAccount(ctx, client, wants); err != nil {
			t.Fatal(err)
		}
	}
	show := func(_ context.Context, all []challenge) error {
		for _, c := range all {
			a.add(c, time.Now())
		}
		return nil
	}
	for _, kind := range []string{http01, alpn01} {
		o := order{client: client, challengeType: kind, publish: show}
		names := []string{kind + "-1.corp.example", kind + "-2.corp.example"}
		text, err := o.obtainCertificate(ctx, names)
		if err != nil {
			t.Errorf("obtainCertificate() with %s: %v", kind, err)
			continue
		}
		pair, err := tls.X509KeyPair(text, text)
		if err != nil || pair.Leaf.VerifyHostname(names[0]) != nil || pair.Leaf.VerifyHostname(names[1]) != nil || len(pair.Certificate) < 2 {
			t.Errorf("%s: error %v and a chain of %d, want a full chain for both names", kind, err, len(pair.Certificate))
		}
	}
	ca.SetAddress(t, "elsewhere.corp.example", "127.0.0.9")
	if _, err := (&order{client: client, challengeType: http01, publish: show}).obtainCertificate(ctx, []string{"elsewhere.corp.example"}); err == nil {
		t.Error("a certificate was issued for a name that resolves elsewhere")
	}
}

func TestChallengesExpire(t *testing.T) {
	var a challengeResponder
	now := time.Now()
	a.add(challenge{Path: "/old"}, now.Add(-2*challengeTTL))
	for i := range maxChallenges + 5 {
		a.add(challenge{Path: "/" + strconv.Itoa(i)}, now)
	}
	if len(a.challenges) != maxChallenges {
		t.Errorf("%d challenges are stored, want maxChallenges", len(a.challenges))
	}
	for path, want := range map[string]bool{"/old": false, "/0": false, "/1000": true} {
		if _, ok := a.find(func(c *challenge) bool { return c.Path == path }); ok != want {
			t.Errorf("find(%s) = %v, want %v", path, ok, want)
		}
	}
}
