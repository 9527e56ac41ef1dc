package setup

import (
	"bytes"
	"context"
	"crypto/rand"
	"sync/atomic"
	"testing"
)

// offerClientCAs gives the member a file for tls.clients.
func (c *fakeCluster) offerClientCAs(content func() []byte) {
	c.registrar.HasToken = func(_ context.Context, secret []byte) bool { return bytes.Equal(secret, c.token.Secret[:]) }
	c.registrar.Files = func(bool, bool) []string { return nil }
	c.registrar.Template = func() (*ConfigTemplate, error) { return &ConfigTemplate{TLS: TLSTemplate{Clients: "clients.pem"}}, nil }
	c.registrar.ClientCAs = content
}

func TestClientCAsOfAnySizeReachTheNewNode(t *testing.T) {
	for _, size := range []int{0, 700, clientCAPartBytes, 250_000} {
		content := make([]byte, size)
		_, _ = rand.Read(content)
		c := newFakeCluster(t)
		c.offerClientCAs(func() []byte { return content })
		untrusted := c.applicant("n3")
		untrusted.Secret[0]++
		if size == 700 { // a rejection takes a second
			if resp, err := untrusted.send(t.Context(), c.address, joinRequest{Preflight: true, ClientCAOffset: new(0)}); err == nil {
				t.Errorf("a request with a wrong token got %+v", resp)
			}
		}
		resp, err := c.apply(c.applicant("n2"))
		if err != nil || resp.Preflight || !bytes.Equal(resp.ClientCAs, content) {
			t.Errorf("with a file of %d bytes, Apply() = %v; want admission and the whole file", size, err)
		}
	}
}

func TestClientCAsThatChangeDuringTheJoinAreDropped(t *testing.T) {
	var version atomic.Int32
	c := newFakeCluster(t)
	c.offerClientCAs(func() []byte { return bytes.Repeat([]byte{byte(version.Add(1))}, clientCAPartBytes+1) })
	if resp, err := c.apply(c.applicant("n2")); err != nil || resp.ClientCAs != nil {
		t.Errorf("Apply() = %v, want admission without a mixture of versions", err)
	}
}

func TestOlderMemberAdmitsWithoutClientCAs(t *testing.T) {
	c := newFakeCluster(t)
	c.offerClientCAs(nil)
	if resp, err := c.apply(c.applicant("n2")); err != nil || resp.Preflight || resp.ClientCAs != nil {
		t.Errorf("Apply() = %+v, %v; want admission", resp, err)
	}
}
