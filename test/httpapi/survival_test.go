package httpapi

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"quorumta/smtp/smtptest"
)

const survivalApplications = `applications:
  - {name: shop, senders: [shop.example]}
  - {name: crm, sandbox: {to: qa@corp.example}, messages: 1/1d}
`

// keyedMessage returns a request whose idempotency key is also its subject.
func keyedMessage(key string) string {
	return fmt.Sprintf(`{"key":%q,"from":"billing@shop.example","to":["maria@campus.example"],"subject":"%[1]s.","text":"Hello\n"}`, key)
}

func TestApplicationsKeepSendingInSurvivalMode(t *testing.T) {
	t.Parallel()
	h := startAPIClusterWith(t, 3, "", survivalApplications)
	last, lost := h.cluster.Nodes[0], h.cluster.Nodes[1:]
	run := func(args ...string) string {
		out, err := last.Command(t.Context(), args...)
		return fmt.Sprint(string(out), err)
	}
	awaitStatus := func(words string) {
		waitFor(t, "the status says "+words, func() bool { return strings.Contains(run("cluster", "status"), words) })
	}
	ids := map[string]string{}
	expectRepeated := func(keys ...string) {
		t.Helper()
		for _, key := range keys {
			if got := must[sent](h, "shop", "MessageSend", keyedMessage(key)); !got.Repeated || got.ID != ids[key] {
				t.Errorf("repeating %s returned %+v, want %s", key, got, ids[key])
			}
			h.expectStatus("shop", "MessageSend", strings.Replace(keyedMessage(key), "Hello", "Bye", 1), http.StatusConflict)
		}
	}
	waitFor(t, "the newest format version is enabled", func() bool { return strings.Contains(run("cluster", "usage", "--json"), `"enforced": true`) })
	ids["before"] = must[sent](h, "shop", "MessageSend", keyedMessage("before")).ID
	waitFor(t, "the delivery is recorded", func() bool { return strings.Contains(run("queue", "show", ids["before"]), "delivered") })
	waitFor(t, "the replicas are equal", func() bool { return strings.HasSuffix(run("cluster", "digest"), "<nil>") })
	for _, n := range lost {
		n.Kill()
	}
	awaitStatus("run quorumta cluster survive --for 3d")
	h.expectStatus("shop", "MessageSend", keyedMessage("refused"), http.StatusServiceUnavailable)
	if out := run("cluster", "survive", "--for", "3d"); !strings.Contains(out, "New mail has one copy") {
		t.Fatalf("the command printed %s", out)
	}
	awaitStatus("n1 is in survival mode")

	var requests sync.WaitGroup
	for range 8 {
		requests.Go(func() { h.expectStatus("shop", "MessageSend", keyedMessage("during"), http.StatusOK) })
	}
	requests.Wait()
	ids["during"] = must[sent](h, "shop", "MessageSend", keyedMessage("during")).ID
	expectRepeated("before", "during")
	h.expectStatus("shop", "MessageSend", strings.Replace(keyedMessage("forged"), "shop.example", "else.example", 1), http.StatusForbidden)
	must[sent](h, "crm", "MessageSend", keyedMessage("sandboxed"))
	h.expectStatus("crm", "MessageSend", keyedMessage("over quota"), http.StatusTooManyRequests)
	waitFor(t, "both messages are delivered", func() bool { return h.countOccurrences("Subject: ") == 3 })
	if !slices.ContainsFunc(h.server.Messages(), func(m smtptest.Message) bool { return slices.Equal(m.To, []string{"qa@corp.example"}) }) {
		t.Errorf("the sandbox has not applied: %+v", h.server.Messages())
	}

	if err := last.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := last.Start(); err != nil {
		t.Fatal(err)
	}
	awaitStatus("n1 is in survival mode")
	expectRepeated("during")
	for _, n := range lost {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	waitFor(t, "the handover", func() bool {
		out := run("cluster", "status")
		return strings.Contains(out, "Mail is flowing") && !strings.Contains(out, "holds mail")
	})
	expectRepeated("during")
	if got := h.countOccurrences("Subject: "); got != 3 {
		t.Errorf("%d messages have arrived, want 3", got)
	}
}
