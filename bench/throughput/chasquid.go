package throughput

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/miekg/dns"

	"quorumta/bench/harness"
)

// chasquidServer is chasquid with a stub DNS server. Since chasquid has no plain relay mode, a catch-all alias
// forwards its local domain to another, whose MX is the next hop.
type chasquidServer struct {
	*harness.Daemon
	hop  string // IP address of the next hop
	stub *dns.Server
}

// stubAddress is the stub DNS server's address, as in config/chasquid-resolv.conf.
const stubAddress = "127.0.0.78:53"

// newChasquid configures a chasquid instance. It does not sync messages.
func newChasquid(r *sandbox, p harness.SubjectEnv) (harness.Subject, error) {
	s, address, err := newPeerSettings(p)
	if err != nil {
		return nil, err
	}
	err = errors.Join(
		s.write("chasquid.conf", "etc/chasquid.conf"),
		s.write("chasquid-aliases", "etc/domains/sink.example/aliases"),
		s.write("chasquid-resolv.conf", "resolv.conf"),
		writeCertificate(filepath.Join(p.Dir, "etc", "certs", "chasquid.test"), "chasquid.test"),
	)
	if err != nil {
		return nil, err
	}
	r = r.bind(filepath.Join(p.Dir, "resolv.conf"), "/etc/resolv.conf")
	d := r.daemon("chasquid", p.Dir, address, "chasquid", "-config_dir", filepath.Join(p.Dir, "etc"),
		"-testing__outgoing_smtp_port", s.HopPort)
	return &chasquidServer{Daemon: d, hop: s.HopHost}, nil
}

// Start starts the stub DNS server and then chasquid.
func (c *chasquidServer) Start(ctx context.Context) error {
	conn, err := net.ListenPacket("udp", stubAddress)
	if err != nil {
		return err
	}
	c.stub = &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(c.serveDNS)}
	go func() { _ = c.stub.ActivateAndServe() }() // until Stop closes conn
	return c.Daemon.Start(ctx)
}

// Stop stops chasquid and the stub DNS server.
func (c *chasquidServer) Stop() error {
	err := c.Daemon.Stop()
	if c.stub != nil {
		err = errors.Join(err, c.stub.PacketConn.Close())
		c.stub = nil
	}
	return err
}

// serveDNS resolves the next hop's domain and host name.
func (c *chasquidServer) serveDNS(w dns.ResponseWriter, q *dns.Msg) {
	m := new(dns.Msg).SetReply(q)
	name := q.Question[0].Name
	header := dns.RR_Header{Name: name, Rrtype: q.Question[0].Qtype, Class: dns.ClassINET, Ttl: 3600}
	switch {
	case name == "hop.example." && header.Rrtype == dns.TypeMX:
		m.Answer = []dns.RR{&dns.MX{Hdr: header, Preference: 1, Mx: "mx.hop.example."}}
	case name == "mx.hop.example." && header.Rrtype == dns.TypeA:
		m.Answer = []dns.RR{&dns.A{Hdr: header, A: net.ParseIP(c.hop)}}
	case name != "hop.example." && name != "mx.hop.example.":
		m.Rcode = dns.RcodeNameError
	}
	_ = w.WriteMsg(m) // the client retries a lost response
}

// writeCertificate writes a self-signed certificate, without which chasquid does not start.
func writeCertificate(dir, host string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	now := time.Now()
	c := &x509.Certificate{SerialNumber: big.NewInt(now.UnixNano()), Subject: pkix.Name{CommonName: host},
		DNSNames: []string{host}, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(30 * 24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, c, c, &key.PublicKey, key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return errors.Join(
		os.WriteFile(filepath.Join(dir, "fullchain.pem"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o644),
		os.WriteFile(filepath.Join(dir, "privkey.pem"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600),
	)
}
