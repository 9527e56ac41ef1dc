package site

import (
	"crypto/tls"
	"crypto/x509"
	"net/netip"
	"os"
	"testing"

	"quorumta/delivery/egress"
	"quorumta/delivery/route"
	"quorumta/delivery/transport/smtpclient"
	"quorumta/smtp/smtptest"
)

// Sessions are not shared between TLS modes, and not resumed if the transport has its own CA file, which may
// have changed.
func TestTLSSessionsAreResumedPerSite(t *testing.T) {
	cert, key := smtptest.WriteKeyPair(t, "localhost")
	server := smtptest.StartPostfix(t, "", "smtpd_tls_cert_file = "+cert, "smtpd_tls_key_file = "+key, "smtpd_tls_security_level = may")
	text, err := os.ReadFile(cert)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	set := New(Options{SMTP: smtpclient.Options{Hostname: "us.example"}, TLS: &tls.Config{RootCAs: roots}})
	address := netip.MustParseAddrPort(server.Address)
	resumed := func(mode route.TLSMode, place string, egressSettings *egress.Config) bool {
		t.Helper()
		dest := target(mode, route.Host{Name: "localhost", Addr: address.Addr(), Port: address.Port()})
		dest.Key, dest.Egress = place, egressSettings
		conn, failure := set.Site(dest, Origin{}).Connect(t.Context(), nil)
		if failure != nil {
			t.Fatalf("Connect() failed: %+v", failure)
		}
		defer conn.Close(t.Context())
		state := conn.(*session).TLS()
		if state == nil || len(state.PeerCertificates) == 0 {
			t.Fatalf("TLS state = %+v, want peer certificates", state)
		}
		return state.DidResume
	}
	own := &egress.Config{Settings: &egress.Settings{TLS: egress.TLS{CA: cert}}}
	for _, c := range []struct {
		mode           route.TLSMode
		place          string
		egressSettings *egress.Config
		want           bool
	}{
		{route.TLSTry, "try", nil, false},
		{route.TLSTry, "try", nil, true},
		{route.TLSVerify, "verify", nil, false},
		{route.TLSVerify, "verify", nil, true},
		{route.TLSTry, "try", nil, true},
		{route.TLSVerify, "own", own, false},
		{route.TLSVerify, "own", own, false},
	} {
		if got := resumed(c.mode, c.place, c.egressSettings); got != c.want {
			t.Errorf("%s: resumed %t, want %t", c.place, got, c.want)
		}
	}
}
