package domaincheck

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"testing"

	"quorumta/internal/testenv"
)

// TLSA records for an ACME certificate pass only if they will match its successor.
func TestTLSARecordsMustSurviveRenewal(t *testing.T) {
	const acme = direct + "acme: {directory: 'https://ca.example', terms: accepted, certificates: [{name: public, names: [n1.corp.example], rotate_key: %t}]}"
	f := newFixture(t, fmt.Sprintf(acme, false))
	temporary := newCertificate(t, "n1.corp.example")
	f.nodes[0].listener.TLS = presenting(temporary)
	f.repair(f.expect("error tlsa"))
	f.expect("error tlsa")

	der := testenv.NewCert(t, testenv.CertSpec{Issuer: testenv.NewCA(t), Names: temporary.Leaf.DNSNames, PublicKey: temporary.Leaf.PublicKey}).Leaf.Raw
	f.nodes[0].listener.TLS = presenting(&tls.Certificate{Certificate: [][]byte{der}})
	f.plant(mistake{add: fmt.Sprintf("_25._tcp.n1.corp.example. TLSA 3 0 1 %x", sha256.Sum256(der))})
	f.repair(f.expect("warning tlsa renewal"))
	f.expect("ok tlsa match")
	f.configure(fmt.Sprintf(acme, true))
	f.expect("warning tlsa renewal")
}
