package acmetest

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/miekg/dns"

	"quorumta/internal/testenv"
)

// NameServer is a Knot server for the zone corp.example that accepts signed updates of TXT records. In the zone,
// _acme-challenge.aliased is a CNAME record for "delegated", and _acme-challenge.mx has the TXT record "other".
// Wildcard CNAME records below "hosted" and "site" lead out of the zone and to "ns".
type NameServer struct {
	// Address is its address, and KeyFile the file with its TSIG key, whose name is "relay".
	Address, KeyFile string
	// Secret is the secret of the key, in base64.
	Secret string
}

const zone = `$ORIGIN corp.example.
$TTL 60
@ SOA ns admin 1 3600 900 86400 60
@ NS ns
ns A 127.0.0.1
_acme-challenge.aliased CNAME delegated
_acme-challenge.mx TXT "other"
*.hosted CNAME web.hoster.example.
*.site CNAME ns
_acme-challenge.same.site CNAME ns
`

const knotConfig = `server:
  rundir: %[1]q
  listen: 127.0.0.1@%[2]d
log:
  - target: stderr
    any: info
database:
  storage: %[1]q
%[3]s
acl:
  - id: acme
    key: relay
    action: update
    update-type: TXT
zone:
  - domain: corp.example
    storage: %[1]q
    file: zone
    zonefile-sync: -1
    journal-content: none
    acl: acme
`

// StartNameServer runs a name server until the test ends.
func StartNameServer(t *testing.T) *NameServer {
	t.Helper()
	program := testenv.RequireProgram(t, "knot", "knotd")
	dir, err := os.MkdirTemp("", "knot") // t.TempDir may be too long for the control socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	port := testenv.ReservePort(t)
	s := &NameServer{Address: loopbackAddress(port), KeyFile: filepath.Join(dir, "key"), Secret: base64.StdEncoding.EncodeToString([]byte(rand.Text()))}
	key := "key:\n  - id: relay\n    algorithm: hmac-sha256\n    secret: " + s.Secret + "\n"
	for name, text := range map[string]string{"key": key, "zone": zone, "knot.conf": fmt.Sprintf(knotConfig, dir, port, key)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	startProgram(t, program, "-c", filepath.Join(dir, "knot.conf"))
	for end := time.Now().Add(time.Minute); len(s.TXT("_acme-challenge.mx")) == 0; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("timed out waiting for Knot to load its zone")
		}
	}
	return s
}

// TXT returns the TXT records of a name that is relative to the zone, or none if the server does not respond.
func (s *NameServer) TXT(name string) (texts []string) {
	reply, _, err := (&dns.Client{Net: "tcp", Timeout: 10 * time.Second}).Exchange(new(dns.Msg).SetQuestion(name+".corp.example.", dns.TypeTXT), s.Address)
	if err != nil {
		return nil
	}
	for _, rr := range reply.Answer {
		if txt, ok := rr.(*dns.TXT); ok {
			texts = append(texts, txt.Txt...)
		}
	}
	return texts
}
