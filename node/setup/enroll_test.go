package setup

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/cluster/wire"
	"quorumta/internal/testenv"
	"quorumta/node/pki"
)

// fakeCluster is a one-member cluster with a registrar.
type fakeCluster struct {
	t         *testing.T
	dir       string
	ca        *pki.Authority
	registrar *JoinServer
	address   string
	token     api.JoinToken

	mu      sync.Mutex // guards the rest
	members map[string]string
	spent   bool
	joined  []JoiningMember
	earlier string // an incarnation that has been replaced
}

var errToken = errors.New("the token is unknown, used or expired: draw a new one with quorumta cluster token")

// ClusterID implements Membership.
func (c *fakeCluster) ClusterID() string { return "c1" }

// Members implements Membership.
func (c *fakeCluster) Members() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.members)
}

// RedeemToken implements Membership.
func (c *fakeCluster) RedeemToken(ctx context.Context, secret []byte, m JoiningMember) error {
	if string(secret) != string(c.token.Secret[:]) || c.spent {
		return errToken
	}
	c.spent = true
	return c.Join(ctx, m)
}

// Join implements Membership.
func (c *fakeCluster) Join(_ context.Context, m JoiningMember) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members[m.Name] = m.Address
	c.joined = append(c.joined, m)
	return nil
}

func newFakeCluster(t *testing.T) *fakeCluster {
	t.Helper()
	c := &fakeCluster{t: t, dir: t.TempDir(), members: map[string]string{"n1": "127.0.0.1:7901"}}
	c.ca, c.token = c.authority("ca")
	c.registrar = &JoinServer{
		Membership: c, Signer: func() (*pki.Authority, error) { return c.ca, nil }, Roots: func() *x509.CertPool {
			return wire.NewCertPool([][]byte{c.ca.DER()})
		},
		IsCurrentMember: func(cert control.Certificate) bool { return c.earlier == "" || cert.Incarnation != c.earlier },
		Template:        func() (*ConfigTemplate, error) { return &ConfigTemplate{Domain: "example.com"}, nil },
		Log:             slog.New(slog.DiscardHandler), Now: time.Now,
	}
	if err := c.ca.Issue(c.dir, control.Certificate{Name: "n1"}, []string{"n1", "127.0.0.1"}, time.Now()); err != nil {
		t.Fatal(err)
	}
	c.open()
	return c
}

// authority creates a CA in its own directory, and a token that pins it.
func (c *fakeCluster) authority(name string) (*pki.Authority, api.JoinToken) {
	ca, err := pki.NewAuthority(time.Now())
	if err != nil {
		c.t.Fatal(err)
	}
	dir := filepath.Join(c.dir, name)
	if err := errors.Join(os.Mkdir(dir, 0o700), ca.Save(dir)); err != nil {
		c.t.Fatal(err)
	}
	t := api.JoinToken{CA: ca.Fingerprint()}
	_, _ = rand.Read(t.Secret[:])
	return ca, t
}

func (c *fakeCluster) applicant(name string) *joinClient {
	key, err := pki.NewKey()
	if err != nil {
		c.t.Fatal(err)
	}
	return &joinClient{
		Member: JoiningMember{Name: name, Incarnation: "i-" + name, Address: ":7904", FormatVersion: 1},
		Key:    key, CA: c.token.CA, Secret: slices.Clone(c.token.Secret[:]),
	}
}

// open serves the cluster port of n1 until the test ends.
func (c *fakeCluster) open() {
	pair, err := tls.LoadX509KeyPair(filepath.Join(c.dir, "n1.pem"), filepath.Join(c.dir, "n1.key"))
	if err != nil {
		c.t.Fatal(err)
	}
	block, _ := pem.Decode(c.ca.PEM())
	network := &listening{bound: make(chan string, 1)}
	port, err := wire.New(wire.Options{
		Self: "n1/i1", Cluster: "c1", Listen: "127.0.0.1:0", Members: c.members,
		TLS: &tls.Config{Certificates: []tls.Certificate{pair}}, CA: block.Bytes,
		Network: network, Join: c.registrar.Handle, Log: c.registrar.Log, Meter: noop.NewMeterProvider().Meter(""),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- port.Run(ctx) }()
	c.t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			c.t.Error(err)
		}
	})
	c.address = <-network.bound
}

// listening is a network that reports the address it has bound.
type listening struct {
	joinNetwork
	bound chan string
}

// Listen implements wire.Network.
func (n *listening) Listen(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err == nil {
		n.bound <- l.Addr().String()
	}
	return l, err
}

func (c *fakeCluster) apply(a *joinClient) (*joinResponse, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
	defer cancel()
	return a.Join(ctx, c.address)
}

func TestTokenRoundTrips(t *testing.T) {
	c := newFakeCluster(t)
	got, err := api.ParseJoinToken(" " + c.token.String() + "\n")
	if err != nil || got != c.token {
		t.Errorf("token.Parse() = %v, %v; want the original token", got, err)
	}
	for _, bad := range []string{"", "qt1.", c.token.String()[:60], "qt2." + c.token.String()[4:], c.token.String() + "A"} {
		if _, err := api.ParseJoinToken(bad); !errors.Is(err, api.ErrInvalidJoinToken) {
			t.Errorf("Parse(%q) = %v, want ErrText", bad, err)
		}
	}
}

func TestTokenAdmitsExactlyOneNode(t *testing.T) {
	c := newFakeCluster(t)
	first := c.applicant("")
	first.Member.Witness = true
	a, err := c.apply(first)
	if err != nil {
		t.Fatal(err)
	}
	if a.Name != "n2" || !a.Witness || a.Cluster != "c1" || a.Members["n2"] != "127.0.0.1:7904" || a.Template.Domain != "example.com" {
		t.Errorf("answer = %+v, want witness n2 in cluster c1", a)
	}
	if len(c.joined) != 1 || c.joined[0].Incarnation != "i-" || c.joined[0].FormatVersion != 1 {
		t.Errorf("joined = %+v, want one member with the applicant's incarnation and format version", c.joined)
	}
	block, _ := pem.Decode([]byte(a.Certificate))
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(a.CA))
	if _, err := cert.Verify(x509.VerifyOptions{Roots: roots, DNSName: "n2"}); err != nil ||
		!first.Key.Public().(interface{ Equal(crypto.PublicKey) bool }).Equal(cert.PublicKey) {
		t.Errorf("Verify() = %v, want a valid certificate for n2 with the applicant's key", err)
	}
	_, err = c.apply(c.applicant(""))
	var refused *wire.JoinError
	if !errors.As(err, &refused) || !strings.Contains(err.Error(), "cluster token") {
		t.Errorf("reusing the token = %v, want a JoinError", err)
	}
}

func TestInvalidJoinRequestsAreRejected(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	c := newFakeCluster(t)
	other, foreign := c.authority("other")
	if err := other.Issue(c.dir, control.Certificate{Name: "stranger"}, []string{"n1"}, time.Now()); err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(c.dir, "stranger.pem"), filepath.Join(c.dir, "stranger.key"))
	if err != nil {
		t.Fatal(err)
	}
	for desc, change := range map[string]func(*joinClient){
		"the token belongs to another cluster": func(a *joinClient) { a.CA = foreign.CA },
		"cluster token":                        func(a *joinClient) { a.Secret[0]++ },
		`"admin" is reserved`:                  func(a *joinClient) { a.Member.Name = "admin" },
		"letters, digits":                      func(a *joinClient) { a.Member.Name = "n/1" },
		"other nodes can reach":                func(a *joinClient) { a.Member.Address = "0.0.0.0:7904" },
		"n1 is the name of another":            func(a *joinClient) { a.Member.Address = "n1:7904" },
		"this machine's own address":           func(a *joinClient) { a.Member.Address = "N1.:7904" },
		"admin is the name of another":         func(a *joinClient) { a.Member.Address = "admin:7904" },
		"not issued by this cluster's":         func(a *joinClient) { a.Certificate = pair.Certificate[0] },
		"choose another --port":                func(a *joinClient) { a.Member.Address = c.address },
		"signed for another":                   func(a *joinClient) { a.Member.Incarnation = "" },
	} {
		a := c.applicant("n2")
		change(a)
		if _, err := c.apply(a); err == nil || !strings.Contains(err.Error(), desc) {
			t.Errorf("want an error containing %q, got %v", desc, err)
		}
	}
	if len(c.joined) > 0 || c.spent {
		t.Errorf("joined = %+v, want no members and an unused token", c.joined)
	}
}

// A node that rejoins with its certificate has no token, so a CA mismatch must not blame one.
func TestRejoinWithOutdatedCANamesTheRemedy(t *testing.T) {
	c := newFakeCluster(t)
	a := c.applicant("n3")
	a.Certificate = []byte("never sent")
	a.CA[0]++
	_, err := c.apply(a)
	if err == nil || !strings.Contains(err.Error(), "cluster.tls.ca") || !strings.Contains(err.Error(), "cluster rejoin --token TOKEN") {
		t.Errorf("apply() = %v, want an error that names cluster.tls.ca and how to rejoin", err)
	}
}

func TestWipedNodeRejoinsWithCertificate(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	c := newFakeCluster(t)
	if err := c.ca.Issue(c.dir, control.Certificate{Name: "n3", Incarnation: "first"}, []string{"n3"}, time.Now()); err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(c.dir, "n3.pem"), filepath.Join(c.dir, "n3.key"))
	if err != nil {
		t.Fatal(err)
	}
	a := c.applicant("n3")
	a.Certificate = pair.Certificate[0]
	if _, err := c.apply(a); err == nil || !strings.Contains(err.Error(), "not signed with the certificate's key") {
		t.Errorf("joining with a certificate but not its key = %v, want a signature error", err)
	}
	a.Key = pair.PrivateKey.(crypto.Signer)
	c.registrar.Signer = noKey // rejoining needs no new certificate
	if _, err := c.apply(a); err == nil || !strings.Contains(err.Error(), "--token") {
		t.Errorf("joining as a removed node = %v, want an error that asks for a token", err)
	}
	c.members["n3"] = "127.0.0.1:7903"
	resp, err := c.apply(a)
	if err != nil || resp.Cluster != "c1" || resp.Certificate != "" || resp.Members["n3"] == "" {
		t.Errorf("apply() = %+v, %v; want cluster c1 with n3 and no new certificate", resp, err)
	}
	if m := c.joined[0]; m.CertIncarnation != "first" || m.CertIssuedUnix == 0 {
		t.Errorf("joined member = %+v, want the existing certificate recorded", m)
	}
	a.Renew = true
	if _, err := c.apply(a); err == nil || !strings.Contains(err.Error(), noCAKeyMessage) {
		t.Errorf("renewing at a member without the CA key = %v, want NoKey", err)
	}
	c.registrar.Signer = func() (*pki.Authority, error) { return c.ca, nil }
	resp, err = c.apply(a)
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode([]byte(resp.Certificate))
	if cert, err := x509.ParseCertificate(block.Bytes); err != nil || control.ReadCertificate(cert).Incarnation != a.Member.Incarnation {
		t.Errorf("the new certificate does not name the new incarnation (error %v)", err)
	}
	c.earlier = "first"
	if _, err := c.apply(a); err == nil || !strings.Contains(err.Error(), "an earlier member") {
		t.Errorf("joining with a replaced incarnation's certificate = %v, want a rejection", err)
	}
	a.Member.Name = "n4"
	if _, err := c.apply(a); err == nil || !strings.Contains(err.Error(), `"n3"`) {
		t.Errorf("joining under another name = %v, want an error that names n3", err)
	}
}

func noKey() (*pki.Authority, error) { return nil, pki.ErrNoCAKey }

func TestTokenIsKeptIfMemberCannotSign(t *testing.T) {
	c := newFakeCluster(t)
	c.registrar.Signer = noKey
	if _, err := c.apply(c.applicant("n2")); err == nil || !strings.Contains(err.Error(), "still valid") || c.spent {
		t.Errorf("apply() = %v with token spent: %v; want an error and an unused token", err, c.spent)
	}
}

func TestOnlyFullNodeWithTokenGetsCAKey(t *testing.T) {
	for _, x := range []struct{ asks, witness, want bool }{{true, false, true}, {true, true, false}, {false, false, false}} {
		c := newFakeCluster(t)
		a := c.applicant("n2")
		a.WantsCAKey = x.asks
		a.Member.Witness = x.witness
		resp, err := c.apply(a)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := pki.ParseAuthority([]byte(resp.CA), []byte(resp.CAKey)); (err == nil) != x.want {
			t.Errorf("%+v: parsing the CA key returned %v", x, err)
		}
		a.WantsCAKey = true
		a.Member.Witness = false
		if _, err := c.apply(a); err == nil {
			t.Errorf("%+v: a used token got an answer", x)
		}
		block, _ := pem.Decode([]byte(resp.Certificate))
		a.Certificate = block.Bytes
		a.Renew = true
		if resp, err := c.apply(a); err != nil || resp.CAKey != "" {
			t.Errorf("%+v: rejoining with a certificate failed or returned the CA key: %v", x, err)
		}
	}
}

// CheckJoin implements Membership.
func (c *fakeCluster) CheckJoin(context.Context, JoiningMember) error { return nil }

// FormerCluster implements Membership.
func (c *fakeCluster) FormerCluster() FormerCluster { return FormerCluster{} }

// RestrictsWitnesses implements Membership.
func (c *fakeCluster) RestrictsWitnesses() bool { return false }
