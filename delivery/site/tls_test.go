//go:debug x509negativeserial=1

package site

import (
	"bufio"
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/big"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"quorumta/delivery/route"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/internal/testenv"
	"quorumta/queue/event"
)

// authority returns a server configuration with a self-signed certificate for name, and a pool that trusts it.
func authority(t *testing.T, name string) (*tls.Config, *x509.CertPool) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return certified(t, name, key, false)
}

// certified is like authority for a given key, optionally with a negative serial number.
func certified(t *testing.T, name string, key crypto.Signer, negative bool) (*tls.Config, *x509.CertPool) {
	t.Helper()
	serial := []byte("serial")
	setSerial := func(c *x509.Certificate) { c.SerialNumber = new(big.Int).SetBytes(serial) }
	der := testenv.NewCert(t, testenv.CertSpec{Names: []string{name}, CA: true, Key: key, Edit: setSerial}).Leaf.Raw
	if negative { // a root's signature is not verified
		der = bytes.Replace(der, serial, []byte("\xf3erial"), 1)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(cert)
	// Session tickets are written while the client is still writing, which would deadlock net.Pipe.
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, SessionTicketsDisabled: true}, pool
}

// bufferedConn buffers writes, as a socket does. On a bare pipe both sides block forever if the client aborts
// a handshake while the server is writing.
type bufferedConn struct {
	net.Conn
	out   chan []byte
	close func()
}

func withBuffer(c net.Conn) *bufferedConn {
	r := &bufferedConn{Conn: c, out: make(chan []byte, 100)}
	r.close = sync.OnceFunc(func() { close(r.out) })
	go func() {
		defer func() { _ = c.Close() }()
		for p := range r.out {
			_, _ = c.Write(p) // fails immediately once the other side has closed
		}
	}()
	return r
}

// Write implements net.Conn.
func (r *bufferedConn) Write(p []byte) (int, error) {
	r.out <- slices.Clone(p)
	return len(p), nil
}

// Close implements net.Conn. Buffered data is still sent.
func (r *bufferedConn) Close() error {
	r.close()
	return nil
}

// tlsServer returns a server with implicit TLS or STARTTLS.
func tlsServer(cfg *tls.Config, implicit bool) func(net.Conn) {
	return func(c net.Conn) {
		c = withBuffer(c)
		defer func() { _ = c.Close() }()
		hidden := implicit
		if hidden {
			c = tls.Server(c, cfg)
		}
		_, _ = io.WriteString(c, "220 hi\r\n")
		r := bufio.NewReader(c)
		for {
			line, err := r.ReadString('\n')
			if err != nil {
				return
			}
			switch {
			case strings.HasPrefix(line, "EHLO") && hidden:
				_, _ = io.WriteString(c, "250 them\r\n")
			case strings.HasPrefix(line, "EHLO"):
				_, _ = io.WriteString(c, "250-them\r\n250 STARTTLS\r\n")
			case strings.HasPrefix(line, "STARTTLS"):
				_, _ = io.WriteString(c, "220 go\r\n")
				c, hidden = tls.Server(c, cfg), true
				r = bufio.NewReader(c)
			default:
				_, _ = io.WriteString(c, "221 bye\r\n")
				_, _ = io.Copy(io.Discard, r)
				return
			}
		}
	}
}

func TestTLSModes(t *testing.T) {
	cfg, pool := authority(t, "right.example")
	old := cfg.Clone()
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	exchange, exchanges := certified(t, "right.example", key, false)
	exchange.MaxVersion, exchange.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_RSA_WITH_AES_128_CBC_SHA}
	negative, negatives := certified(t, "right.example", key, true)
	broken := &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, errors.New("none") }}
	roots := map[*tls.Config]*x509.CertPool{cfg: pool, old: pool, exchange: exchanges, negative: negatives}
	for name, c := range map[string]struct {
		mode     route.TLSMode
		host     string
		port     uint16
		server   *tls.Config
		succeeds bool
		verified string
	}{
		"off":                 {route.TLSOff, "right.example", 25, cfg, true, ""},
		"try":                 {route.TLSTry, "other.example", 25, cfg, true, "unverified"},
		"try, old":            {route.TLSTry, "right.example", 25, old, true, "unverified"},
		"try, broken":         {route.TLSTry, "right.example", 25, broken, true, ""},
		"try, by RSA":         {route.TLSTry, "right.example", 25, exchange, true, "unverified"},
		"require, by RSA":     {route.TLSRequire, "right.example", 25, exchange, true, "unverified"},
		"implicit, by RSA":    {route.TLSRequire, "right.example", 465, exchange, true, "unverified"},
		"verify, by RSA":      {route.TLSVerify, "right.example", 25, exchange, false, ""},
		"try, negative":       {route.TLSTry, "right.example", 25, negative, true, "unverified"},
		"require, negative":   {route.TLSRequire, "right.example", 25, negative, true, "unverified"},
		"verify, negative":    {route.TLSVerify, "right.example", 25, negative, false, ""},
		"require":             {route.TLSRequire, "other.example", 25, cfg, true, "unverified"},
		"require, too old":    {route.TLSRequire, "right.example", 25, old, false, ""},
		"verify":              {route.TLSVerify, "right.example", 25, cfg, true, "verified"},
		"verify, wrong name":  {route.TLSVerify, "other.example", 25, cfg, false, ""},
		"implicit":            {route.TLSVerify, "right.example", 465, cfg, true, "verified"},
		"implicit wrong name": {route.TLSVerify, "other.example", 465, cfg, false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			n := &network{hosts: map[string]func(net.Conn){"192.0.2.1": tlsServer(c.server, c.port == 465)}}
			set := New(Options{SMTP: smtpclient.Options{Hostname: "us.example"}, Dial: n.dial, TLS: &tls.Config{RootCAs: roots[c.server]}})
			h := host(c.host, "192.0.2.1", 0)
			h.Port = c.port
			conn, failure := set.Site(target(c.mode, h), Origin{}).Connect(t.Context(), nil)
			if !c.succeeds {
				if failure == nil || failure.Kind != event.ErrorTLS {
					t.Errorf("Connect() failure = %+v, want ErrorTLS", failure)
				}
				return
			}
			if failure != nil {
				t.Fatal(failure)
			}
			defer conn.Close(t.Context())
			if got := conn.Peer().TLS; !strings.HasSuffix(got, " "+c.verified) && got != c.verified || (got == "") != (c.verified == "") {
				t.Errorf("Peer().TLS = %q, want verification %q", got, c.verified)
			}
		})
	}
}

func pkcs8(t *testing.T, key any) []byte {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}
