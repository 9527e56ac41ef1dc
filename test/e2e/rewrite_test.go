package e2e

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	msgauth "github.com/emersion/go-msgauth/dkim"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

const rewrites = `
rewrites:
  - {name: canonical, if: 'address.domain == "old.example"', to: 'address.local + "@new.example"'}
  - {name: broken, if: 'address.local == "broken"', to: address.local, in: [headers]}
dkim:
  - {name: new, if: 'from.domain == "new.example"', selector: '"s"', key: '"%s"'}
`

// Outbound mail has the rewritten addresses in its envelope and header, the DKIM signature covers them, and
// ORCPT keeps the original recipient. Mail that a rule fails to rewrite is deferred.
func TestRewritesEnvelopeAndHeader(t *testing.T) {
	t.Parallel()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	key := filepath.Join(t.TempDir(), "new.pem")
	if err := os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	next := &smtptest.NextHop{DSN: true}
	c := startCluster(t, harness.ClusterOptions{
		Nodes: 1, Smarthost: next.Start(t),
		Edit: func(name string, config []byte) []byte {
			return append(quickRetry(name, config), fmt.Sprintf(rewrites, key)...)
		},
	})
	at := c.Nodes[0].SMTP
	const header = "From: \"Doe, Ann\" <ann@OLD.example> (main)\r\nTo: team: bob@old.example,\r\n\tCarl <carl@else.example>;\r\nSubject: bob@old.example\r\n\r\n"
	const other = "From: Dora <dora@else.example>\r\nTo:  eve@else.example ,\r\n <x@y.example>\r\nSubject:  as it is\r\n\r\nHello.\r\n"
	for _, m := range [][3]string{
		{"broken@else.example", "bob@old.example", "From: broken@else.example\r\n\r\nwaits\r\n"},
		{"ann@old.example", "bob@old.example", header + "Hello.\r\n"},
		{"dora@else.example", "eve@else.example", other},
	} {
		if err := testSubmit(at, m[0], m[1], m[2]); err != nil {
			t.Fatal(err)
		}
	}
	waitFor(t, "two messages", func(context.Context) bool { return len(next.Messages()) == 2 })
	want := strings.NewReplacer("ann@OLD.example", "ann@new.example", "To: team: bob@old.example", "To: team: bob@new.example").Replace(header)
	for _, m := range next.Messages() {
		if m.From == "dora@else.example" {
			if !strings.HasSuffix(m.Content, other) || strings.Contains(m.Content, "DKIM-Signature") {
				t.Errorf("a message that matches no rule was changed:\n%s", m.Content)
			}
			continue
		}
		if m.From != "ann@new.example" || !slices.Equal(m.To, []string{"bob@new.example"}) ||
			m.RcptOptions[0].OriginalRecipient != "bob@old.example" || !strings.HasSuffix(m.Content, want+"Hello.\r\n") {
			t.Errorf("received %+v, want rewritten addresses and the original ORCPT", m)
		}
		record := "v=DKIM1; k=ed25519; p=" + base64.StdEncoding.EncodeToString(public)
		found, err := msgauth.VerifyWithOptions(bytes.NewReader([]byte(m.Content)), &msgauth.VerifyOptions{
			LookupTXT: func(string) ([]string, error) { return []string{record}, nil },
		})
		if err != nil || len(found) != 1 || found[0].Err != nil || found[0].Domain != "new.example" {
			t.Errorf("DKIM verification = %+v, %v; want one valid signature for new.example", found, err)
		}
	}
	for _, line := range []string{"rewrite rule broken, broken@else.example", `"from_given":"ann@old.example"`, `"rule":"canonical`} {
		waitFor(t, "in the log: "+line, func(context.Context) bool {
			n, err := c.Nodes[0].CountInLog(line)
			return err == nil && n > 0
		})
	}
	var count harness.QueueCount
	if err := c.Query(t.Context(), &count, "queue", "count"); err != nil || count.Total != 1 {
		t.Errorf("queue count = %+v, want only the message that cannot be rewritten (error %v)", count, err)
	}
	out := must(t, "test", "rewrite", "--config", c.Nodes[0].Config, "--in", "from", "ann@old.example")
	if !strings.Contains(out, "ann@new.example  canonical: ann@new.example") {
		t.Errorf("test rewrite printed %s, want ann@new.example by rule canonical", out)
	}
}
