package httpapi

import (
	"bytes"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	gosmtp "github.com/emersion/go-smtp"
)

// A rule joins SMTP mail and another key's mail to the application of an API key. Events, suppression,
// suspension and statistics then treat them as one, and leave other mail alone.
func TestRuleNamedApplication(t *testing.T) {
	var posted atomic.Bool
	server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); bytes.Contains(body, []byte("named@x.example")) {
			posted.Store(true)
		}
	}))
	t.Cleanup(server.Close)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	h := startAPIClusterWith(t, 1, ", suppress: 90d, webhooks: {allow: loopback, ca: "+ca+"}", "",
		"\n  rcpt:", "\n  rcpt:\n    - {name: shop, if: 'sender.local == \"shop\"', application: shop}")
	node := h.cluster.Nodes[0]
	run := func(args ...string) string {
		t.Helper()
		out, err := node.Command(t.Context(), args...)
		if err != nil {
			t.Fatalf("%v: %v", args, err)
		}
		return string(out)
	}
	send := func(from, to string) error {
		c, err := gosmtp.Dial(node.SMTP)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		return c.SendMail(from+"@shop.example", []string{to + "@x.example"}, strings.NewReader("Subject: for-"+to+"\r\n\r\nx\r\n"))
	}
	usage := func() string { return strings.Join(strings.Fields(run("cluster", "usage", "--json")), "") }
	waitFor(t, "the newest format version is enabled", func() bool { return strings.Contains(usage(), `"enforced":true`) })
	if err := send("shop", "nobody"); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the unknown recipient is suppressed", func() bool {
		return len(must[struct{ Suppressions []struct{} }](h, "shop", "SuppressionList", `{}`).Suppressions) == 1
	})
	if err := send("shop", "nobody"); err == nil || !strings.Contains(err.Error(), "suppression list of application shop") {
		t.Errorf("sending to a suppressed recipient: %v, want a rejection", err)
	}
	waitFor(t, "cluster usage has the suppression, which takes effect before it is committed", func() bool {
		return strings.Contains(usage(), `"class":"suppressions","application":"shop","entries":1`)
	})
	deferred := must[sent](h, "shop", "MessageSend", `{"key":"k","from":"a@shop.example","to":["later@x.example"],"text":"x"}`).ID
	if got := usage(); !strings.Contains(got, `"class":"idempotency-keys","application":"shop","entries":1`) {
		t.Errorf("cluster usage = %s, want the idempotency key", got)
	}
	h.expectStatus("shop", "WebhookSet", `{"name":"orders","url":"`+server.URL+`","events":["delivered"]}`, http.StatusOK)
	run("site", "suspend", "--application", "shop")
	waitFor(t, "the suspension is in effect", func() bool { return strings.Contains(run("queue", "show", deferred), "application shop is suspended") })
	if got := run("queue", "remove", "--app", "shop", "--state", "pending", "--dry-run"); !strings.Contains(got, "application shop is suspended") {
		t.Errorf("a dry run does not mention the suspension: %s", got)
	}
	joined := must[sent](h, "crm", "MessageSend", `{"from":"shop@shop.example","to":["joined@x.example"],"subject":"for-joined","text":"x"}`).ID
	for _, m := range [][2]string{{"shop", "named"}, {"other", "free"}} {
		if err := send(m[0], m[1]); err != nil {
			t.Fatal(err)
		}
	}
	waitFor(t, "other mail is delivered", func() bool { return h.countOccurrences("for-free") == 1 })
	if shown := run("queue", "show", joined); h.countOccurrences("for-named")+h.countOccurrences("for-joined") > 0 ||
		!strings.Contains(shown, "application shop is suspended") {
		t.Errorf("mail of the suspended application was delivered, or is not explained: %s", shown)
	}
	run("site", "resume", "--application", "shop")
	for key, want := range map[string][]string{"shop": {"joined@x.example", "named@x.example"}, "crm": {"joined@x.example"}} {
		waitFor(t, key+" sees exactly its deliveries", func() bool {
			var got []string
			for _, e := range must[struct{ Events []event }](h, key, "MessageEvents", `{}`).Events {
				if e.Event == "delivered" {
					got = append(got, e.Recipient)
				}
			}
			return slices.Equal(slices.Sorted(slices.Values(got)), want)
		})
		h.expectStatus(key, "MessageShow", `{"id":"`+joined+`"}`, http.StatusOK)
	}
	waitFor(t, "the delivery of SMTP mail is posted to the webhook", posted.Load)
	if got := run("events", "--format", "csv"); !strings.Contains(got, ",why,owner,api_key,") ||
		!strings.Contains(got, ",shop,,,\n") || !strings.Contains(got, ",shop,shop,,\n") {
		t.Errorf("the export lacks the application: %s", got)
	}
	var top struct {
		Rows []struct {
			Name              string
			Messages, Refused int
		}
	}
	err := node.Query(t.Context(), &top, "top", "--by", "application")
	if rows := top.Rows; err != nil || len(rows) != 3 || rows[0].Name != "shop" || rows[0].Messages != 4 ||
		rows[0].Refused != 1 || !strings.HasPrefix(rows[1].Name, "client:127.") {
		t.Fatalf("top = %+v, %v, want shop with 4 messages and 1 rejection, the client and the relay", rows, err)
	}
	if relay := top.Rows[2]; relay.Name != "system:relay" || relay.Messages != 1 {
		t.Errorf("the last row is %+v, want the relay with the bounce", relay)
	}
}
