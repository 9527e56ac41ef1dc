package setup

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/testenv"
	"quorumta/internal/textfile"
)

// joinWith returns the configuration of a node at address that has received the answer as edit leaves it.
func joinWith(t *testing.T, address string, edit func(*admittedNode)) *config.File {
	t.Helper()
	p := plan(t)
	if err := Write(p); err != nil {
		t.Fatal(err)
	}
	j := admitted(t, p, address)
	edit(&j)
	path, err := j.write()
	if err != nil {
		t.Fatal(err)
	}
	f, _, err := loadWithKeys(path)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestJoinedNodeAnswersChallengesOnItsOwnAddress(t *testing.T) {
	const acme = "acme: {directory: 'https://ca.example/', terms: accepted, certificates: [{name: public, names: [mx.example.com]}]}\n"
	for _, c := range []struct {
		address      string
		member, want value.ChallengeListeners
	}{
		{"10.0.0.4:7900", value.ChallengeListeners{}, value.ChallengeListeners{HTTP: ":80"}},
		{"10.0.0.4:7900", value.ChallengeListeners{TLS: ":443"}, value.ChallengeListeners{TLS: ":443"}},
		{
			"10.0.0.4:7900", value.ChallengeListeners{HTTP: "10.0.0.1:8080", TLS: "10.0.0.1:443"},
			value.ChallengeListeners{HTTP: "10.0.0.4:8080", TLS: "10.0.0.4:443"},
		},
		{"127.0.0.4:7900", value.ChallengeListeners{HTTP: "127.0.0.1:5002"}, value.ChallengeListeners{HTTP: "127.0.0.4:5002"}},
		{"127.0.0.1:7904", value.ChallengeListeners{HTTP: "127.0.0.1:5002", TLS: ":443"}, value.ChallengeListeners{}},
	} {
		f := joinWith(t, c.address, func(j *admittedNode) {
			j.Response.Template.Shared += acme
			j.Response.Template.TLS.ACME = c.member
		})
		if f.TLS.ACME != c.want {
			t.Errorf("at %s, with the member's %+v: tls.acme = %+v, want %+v", c.address, c.member, f.TLS.ACME, c.want)
		}
	}
}

func TestJoinedNodeInstallsClientCAs(t *testing.T) {
	ca := testenv.NewCA(t).CertPEM
	bundle := filepath.Join(t.TempDir(), "bundle.pem")
	if err := errors.Join(os.WriteFile(bundle, ca, 0o644), os.Chmod(bundle, 0o644)); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"clients.pem":       "/n4/clients.pem",
		"my cas/ca.pem":     "/n4/my cas/ca.pem",
		bundle:              bundle,
		bundle + ".missing": "/n4/" + clientCAFile,
		"../outside.pem":    "/n4/" + clientCAFile,
		"ca.pem":            "/n4/" + clientCAFile,
		"n4.pem":            "/n4/" + clientCAFile,
	} {
		f := joinWith(t, "10.0.0.4:7900", func(j *admittedNode) {
			j.Response.Template.TLS = TLSTemplate{Clients: name, AllowServerAuth: true}
			j.Response.ClientCAs = ca
		})
		if content, _ := os.ReadFile(f.TLS.Clients); !strings.HasSuffix(f.TLS.Clients, want) || !bytes.Equal(content, ca) || !f.TLS.AllowServerAuth {
			t.Errorf("for %s: tls = %+v, want allow_server_auth and the CA in %s", name, f.TLS, want)
		}
	}
	f := joinWith(t, "10.0.0.4:7900", func(j *admittedNode) { j.Response.Template.TLS.Clients = "clients.pem" })
	if f.TLS.Clients != "" {
		t.Errorf("without the file, tls.clients = %s; want none, so that the node starts", f.TLS.Clients)
	}
}

func TestJoinedNodeCertificateCoversTheFloatingAddress(t *testing.T) {
	f := joinWith(t, "10.0.0.4:7900", func(j *admittedNode) {
		j.Response.FloatingAddresses = map[string]int{"10.0.0.10": 7}
		j.Certificate = &MailCertificate{Names: []string{"10.0.0.10", "relay.example.com"}}
	})
	pair, err := textfile.LoadKeyPair(f.TLS.Cert, f.TLS.Key)
	if err != nil {
		t.Fatal(err)
	}
	if leaf := pair.Leaf; len(leaf.IPAddresses) != 2 || len(leaf.DNSNames) != 2 || leaf.VerifyHostname("10.0.0.10") != nil {
		t.Errorf("the certificate covers %v and %v, want each address and name once", leaf.IPAddresses, leaf.DNSNames)
	}
}
