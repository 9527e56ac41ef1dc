package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestLackingKeys(t *testing.T) {
	clients := func(file, serverAuth bool) map[string]bool {
		return map[string]bool{keyClients: file, keyAllowServerAuth: serverAuth}
	}
	acme := func(http, tls bool) map[string]bool { return map[string]bool{keyACMEHTTP: http, keyACMETLS: tls} }
	for _, c := range []struct {
		name  string
		nodes []map[string]bool // nil for an older version
		want  string
	}{
		{"all have the CA", []map[string]bool{clients(true, false), clients(true, false)}, ""},
		{"older versions", []map[string]bool{clients(true, true), nil, nil}, ""},
		{"one has the CA", []map[string]bool{clients(false, false), clients(true, false), nil}, "tls.clients n1"},
		{"none has the CA", []map[string]bool{clients(false, false), clients(false, false)}, "tls.clients n1, n2"},
		{"one allows serverAuth", []map[string]bool{clients(true, true), clients(true, false)}, "tls.allow_server_auth n2"},
		{"a common challenge", []map[string]bool{acme(true, true), acme(false, true), nil}, ""},
		{"no challenge at all", []map[string]bool{acme(false, false), nil}, "tls.acme.http n1"},
		{"one has port 443", []map[string]bool{acme(false, true), acme(false, false)}, "tls.acme.tls n2"},
		{"different challenges", []map[string]bool{acme(false, true), acme(true, false)}, "tls.acme.tls n2; tls.acme.http n1"},
	} {
		s := Status{Nodes: []Node{{Name: "down"}}}
		for i, keys := range c.nodes {
			s.Nodes = append(s.Nodes, Node{Name: fmt.Sprint("n", i+1), Configuration: &Configuration{TLSKeys: keys}})
		}
		var got []string
		for _, notice := range s.DescribeMissingTLSKeys() {
			fact, _, _ := strings.Cut(notice, ", so ")
			got = append(got, strings.Replace(fact, " is not set on", "", 1))
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: LackingKeys() = %q, want %q", c.name, got, c.want)
		}
	}
}
