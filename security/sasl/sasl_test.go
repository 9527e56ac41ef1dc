package sasl

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/xdg-go/scram"

	"quorumta/internal/testenv"
)

// session performs a TLS handshake and returns the state of both ends.
func session(t *testing.T, version uint16) (client, server tls.ConnectionState) {
	t.Helper()
	cert := testenv.SelfSignedCert(t, "them.example")
	a, b := net.Pipe()
	defer func() { _, _ = a.Close(), b.Close() }()
	cc := tls.Client(a, &tls.Config{InsecureSkipVerify: true, MaxVersion: version})
	sc := tls.Server(b, cert.Config())
	done := make(chan error, 1)
	go func() { done <- sc.Handshake() }()
	if err := cc.Handshake(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	client, server = cc.ConnectionState(), sc.ConnectionState()
	server.PeerCertificates = []*x509.Certificate{cert.Leaf} // the binding uses the server's own certificate
	return client, server
}

// scramServer returns a SCRAM server that knows "user" with the password "pencil".
func scramServer(t *testing.T, hash scram.HashGeneratorFcn, rounds int) *scram.Server {
	t.Helper()
	client, err := hash.NewClient("user", "pencil", "")
	if err != nil {
		t.Fatal(err)
	}
	stored, err := client.GetStoredCredentialsWithError(scram.KeyFactors{Salt: "salt", Iters: rounds})
	if err != nil {
		t.Fatal(err)
	}
	server, err := hash.NewServer(func(name string) (scram.StoredCredentials, error) {
		if name != "user" {
			return scram.StoredCredentials{}, errors.New("unknown")
		}
		return stored, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return server
}

// run performs a complete exchange with a SCRAM server.
func run(x Exchange, server *scram.ServerConversation) error {
	response, err := x.Begin()
	for err == nil {
		challenge, rejection := server.Step(string(response))
		if rejection != nil {
			return fmt.Errorf("server: %w", rejection)
		}
		if response, err = x.Respond([]byte(challenge)); err == nil && server.Done() {
			return x.Done()
		}
	}
	return err
}

func TestScramIsBoundToTLSSession(t *testing.T) {
	login := Login{User: "user", Password: "pencil"}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		ours, theirs := session(t, version)
		other, _ := session(t, version)
		for _, c := range []struct {
			name     string
			hash     scram.HashGeneratorFcn
			offer    []string
			state    *tls.ConnectionState
			uses     string
			succeeds bool
		}{
			{"bound", scram.SHA256, []string{"PLAIN", "SCRAM-SHA-256", "scram-sha-256-plus"}, &ours, scramSHA256Plus, true},
			{"bound, SHA-1", scram.SHA1, []string{"SCRAM-SHA-1", "SCRAM-SHA-1-PLUS"}, &ours, scramSHA1Plus, true},
			{"somebody between the two", scram.SHA256, []string{"SCRAM-SHA-256-PLUS"}, &other, scramSHA256Plus, false},
			{"PLUS hidden on the way", scram.SHA256, []string{"SCRAM-SHA-256"}, &ours, scramSHA256, false},
			{"in the clear", scram.SHA256, []string{"SCRAM-SHA-256", "SCRAM-SHA-256-PLUS"}, nil, scramSHA256, true},
		} {
			t.Run(tls.VersionName(version)+" "+c.name, func(t *testing.T) {
				name, x, err := Choose(login, c.offer, c.state, "")
				if err != nil || name != c.uses {
					t.Fatalf("Choose() = %s, %v, want %s", name, err, c.uses)
				}
				binding, ok := bindingOf(&theirs)
				if !ok {
					t.Fatal("the TLS session has no channel binding")
				}
				server := scramServer(t, c.hash, 4096).NewConversationWithChannelBinding(binding)
				if err := run(x, server); (err == nil) != c.succeeds {
					t.Errorf("login error = %v, want success: %v", err, c.succeeds)
				}
			})
		}
	}
}

func TestScramRejectsBadServerMessages(t *testing.T) {
	for name, c := range map[string]struct {
		challenges []string
		want       string
	}{
		"endless hashing":      {[]string{"r=%s,s=c2FsdA==,i=2000000000"}, "iteration count"},
		"hashing for show":     {[]string{"r=%s,s=c2FsdA==,i=1"}, "too few"},
		"not our nonce":        {[]string{"r=x,s=c2FsdA==,i=4096"}, "nonce"},
		"junk":                 {[]string{"hello %s"}, ""},
		"a server without key": {[]string{"r=%s,s=c2FsdA==,i=4096", "v=AAAA"}, ""},
		"worked, without word": {[]string{"r=%s,s=c2FsdA==,i=4096"}, "did not prove"},
	} {
		t.Run(name, func(t *testing.T) {
			_, x, err := Choose(Login{User: "user", Password: "pencil"}, []string{"SCRAM-SHA-256"}, nil, "")
			if err != nil {
				t.Fatal(err)
			}
			response, err := x.Begin()
			_, nonce, _ := strings.Cut(string(response), "r=")
			for _, challenge := range c.challenges {
				if err == nil {
					_, err = x.Respond([]byte(strings.ReplaceAll(challenge, "%s", nonce+"y")))
				}
			}
			if err == nil {
				err = x.Done()
			}
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("exchange error = %v, want one containing %q", err, c.want)
			}
		})
	}
}

func TestChooseSelectsMechanism(t *testing.T) {
	password, token := Login{User: "u", Password: "p"}, Login{User: "u@x,y", Token: "t"}
	for _, c := range []struct {
		login Login
		offer string
		uses  string
		first string
		later []string
	}{
		{password, "LOGIN PLAIN CRAM-MD5", "PLAIN", "\x00u\x00p", nil},
		{password, "LOGIN", "LOGIN", "", []string{"u", "p"}},
		{password, "XOAUTH2 CRAM-MD5", "", "", nil},
		{token, "PLAIN XOAUTH2", "XOAUTH2", "user=u@x,y\x01auth=Bearer t\x01\x01", []string{""}},
		{token, "XOAUTH2 OAUTHBEARER", "OAUTHBEARER", "n,a=u@x=2Cy,\x01host=h.example\x01port=25\x01auth=Bearer t\x01\x01", []string{"\x01"}},
		{Login{User: "u", Password: "p", Mechanisms: []string{"LOGIN", "PLAIN"}}, "PLAIN LOGIN", "LOGIN", "", []string{"u", "p"}},
		{Login{User: "u", Password: "p", Mechanisms: []string{"SCRAM-SHA-256"}}, "PLAIN", "", "", nil},
		{Login{}, "EXTERNAL PLAIN", "EXTERNAL", "", nil},
	} {
		name, x, err := Choose(c.login, strings.Fields(c.offer), nil, "h.example:25")
		if name != c.uses || errors.Is(err, ErrNoMechanism) != (c.uses == "") {
			t.Errorf("Choose(%s) = %q, %v, want %q", c.offer, name, err, c.uses)
			continue
		}
		if x == nil {
			continue
		}
		if first, err := x.Begin(); string(first) != c.first || err != nil {
			t.Errorf("%s: Begin() = %q, %v, want %q", name, first, err, c.first)
		}
		for _, want := range c.later {
			if got, err := x.Respond([]byte("Prompt")); string(got) != want || err != nil {
				t.Errorf("%s: Respond() = %q, %v, want %q", name, got, err, want)
			}
		}
		if _, err := x.Respond(nil); err == nil {
			t.Errorf("%s: Respond() accepted an extra challenge", name)
		}
	}
}
