package config

import (
	"fmt"
	"testing"
)

func TestNeededTLSKeys(t *testing.T) {
	const clients = "map[tls.allow_server_auth:false tls.clients:false]"
	const acme = "acme: {certificates: [{name: public, names: [mx.corp.example]}]"
	for settings, want := range map[string]string{
		`policy: {rcpt: [{name: a, if: 'client.certificate == "printer"', do: accept}]}`:                                   clients,
		`policy: {rcpt: [{name: a, do: accept, headers_add: ["X-Device: ${client.certificate}"]}]}`:                        clients,
		`routers: [{name: a, if: '["a"].exists(x, x == client.certificate)', mx: {}}]`:                                     clients,
		`policy: {rcpt: [{name: a, if: 'rcpt.local == "client.certificate"', do: reject, reply: 550 client.certificate}]}`: "map[]",
		"logins: [{name: a, certificate: true}]\ntls: {clients: ca.pem}":                                                   "map[tls.allow_server_auth:false tls.clients:true]",
		"logins: [{name: a, certificate: true}]\ncluster: {witness: true}":                                                 "map[]",
		acme +
			"}\ntls: {acme: {tls: ':443'}}": "map[tls.acme.http:false tls.acme.tls:true]",
		acme + ", dns: {server: ns1.corp.example}}": "map[]",
	} {
		f, err := DecodeLeniently(nil, []byte("listeners: [{name: mx, address: ':25'}]\n"+settings), "quorumta.yaml", "n1")
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(f.NeededTLSKeys()); got != want {
			t.Errorf("NeededTLSKeys() = %s, want %s for %s", got, want, settings)
		}
	}
}
