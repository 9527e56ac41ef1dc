package httpapi

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

type batchSent struct {
	Results []struct {
		ID                   string
		Repeated, Suppressed bool
	}
	Failed int
}

const batch = `{"key":"spring","from":"a@x.example","subject":"For {{name}}","html":"<img src='cid:logo'>Dear {{ name }}","tags":{"campaign":"Spring"},
"attachments":[{"name":"logo.png","content_id":"logo","data":"iVBORw=="}],"recipients":[
{"to":"ann@y.example","values":{"name":"Ann <b>"},"tags":{"variant":"a"}},{"to":"max@y.example","values":{"name":"Max"}},{"to":"nobody@y.example","values":{"name":"{{name}}"}}]}`

func TestBatchAndScheduledSending(t *testing.T) {
	h := startAPICluster(t, 1, "")
	must[struct{}](h, "shop", "SuppressionAdd", `{"address":"max@y.example"}`)
	for change, words := range map[[2]string]string{
		{`"name":"Max"`, `"nam":"Max"`}: `recipients[1].values: \"name\" is missing`, {"max@", "ann@"}: "recipients[1].to: an earlier",
		{"max@y.example", "max"}: "recipients[1].to: the address has no domain", {"iVBORw==", "-"}: `attachments[0].data: expected base64`,
	} {
		h.expectStatus("shop", "MessageSendBatch", strings.Replace(batch, change[0], change[1], 1), http.StatusBadRequest, words)
	}
	first, again := must[batchSent](h, "shop", "MessageSendBatch", batch), must[batchSent](h, "shop", "MessageSendBatch", batch)
	if r := first.Results; first.Failed != 0 || r[0].ID == "" || r[0].Repeated ||
		!r[1].Suppressed || !again.Results[0].Repeated || again.Results[0].ID != r[0].ID {
		t.Fatalf("MessageSendBatch twice = %+v, then %+v; want the second recipient suppressed and the repeat deduplicated", first, again)
	}
	const want = `{"groups":[{"text":"","messages":1,"states":{"failed":1}},{"text":"a","messages":1,"states":{"delivered":1}}]}`
	waitFor(t, "both are counted", func() bool {
		return string(h.expectStatus("shop", "MessageCount", `{"query":"tag:campaign=spring","by_tag":"variant"}`, http.StatusOK).body) == want
	})
	if h.countOccurrences("Subject: For Ann <b>\r\n") != 1 || h.countOccurrences("Dear Ann &lt;b&gt;") != 1 ||
		h.countOccurrences("To: <ann@y.example>\r\n") != 1 || h.countOccurrences("max@") != 0 {
		t.Errorf("delivered %+v, want one personalized message for Ann and none for max", h.server.Messages())
	}
	h.expectStatus("crm", "MessageCount", `{}`, http.StatusOK, `"groups":[]`)
	h.expectStatus("shop", "MessageCancel", `{"id":"`+first.Results[0].ID+`"}`, http.StatusBadRequest, "has already left the queue")
	h.checkScheduledMail()
}

// checkScheduledMail cancels one scheduled message and waits for another to be sent.
func (h *apiCluster) checkScheduledMail() {
	h.t.Helper()
	message := func(text string, at time.Time) string {
		return fmt.Sprintf(`{"from":"a@x.example","to":["b@y.example"],"text":%q,"send_at":%q}`, text, at.Format(time.RFC3339Nano))
	}
	h.expectStatus("shop", "MessageSend", message("x", time.Now().AddDate(0, 2, 0)), http.StatusBadRequest, "send_at")
	never := `{"id":"` + must[sent](h, "shop", "MessageSend", message("never", time.Now().AddDate(0, 0, 7))).ID + `"}`
	soon := time.Now().Add(time.Second).Truncate(time.Millisecond)
	must[sent](h, "shop", "MessageSend", message("in a second", soon))
	waitFor(h.t, "it arrives", func() bool { return h.countOccurrences("in a second") == 1 })
	if time.Now().Before(soon) {
		h.t.Error("the message was delivered before its send_at time")
	}
	h.expectStatus("crm", "MessageCancel", never, http.StatusNotFound)
	for range 2 {
		h.expectStatus("shop", "MessageCancel", never, http.StatusOK, `"too_late":[]`)
	}
	if h.countOccurrences("never") != 0 {
		h.t.Error("the canceled message was delivered")
	}
}

// A repeated request is not counted again, so a batch that a rate limit cut short completes.
func TestRateLimitsIgnoreRepeatedRequests(t *testing.T) {
	h := startAPIClusterWith(t, 1, "", `rates:
  - {name: shop, if: client.login == "shop", per: client.login, messages: 4/2s}
  - {name: crm, if: client.login == "crm", per: client.login, messages: 2/1h, recipients: 2/1h}
`)
	single := func(key, text string) string {
		return fmt.Sprintf(`{"key":%q,"from":"a@x.example","to":["b@y.example"],"text":%q}`, key, text)
	}
	first := must[sent](h, "crm", "MessageSend", single("1", "single"))
	for range 3 {
		h.expectStatus("crm", "MessageSend", single("1", "single"), http.StatusOK, first.ID, `"repeated":true`)
	}
	must[sent](h, "crm", "MessageSend", single("2", "single"))
	h.expectStatus("crm", "MessageSend", single("3", "single"), http.StatusTooManyRequests)
	h.expectStatus("crm", "MessageSend", single("1", "single"), http.StatusOK, first.ID)
	h.expectStatus("crm", "MessageSend", single("1", "other"), http.StatusConflict)

	var recipients []string
	for i := range 10 {
		recipients = append(recipients, fmt.Sprintf(`{"to":"r%d@y.example"}`, i))
	}
	request := `{"key":"k","from":"a@x.example","text":"of the batch","recipients":[` + strings.Join(recipients, ",") + `]}`
	ids := make([]string, len(recipients))
	waitFor(t, "the batch is complete", func() bool {
		resp := must[batchSent](h, "shop", "MessageSendBatch", request)
		for i, r := range resp.Results {
			if ids[i] != "" && r.ID != ids[i] {
				t.Fatalf("recipient %d had the ID %s, and now has %q", i, ids[i], r.ID)
			}
			ids[i] = r.ID
		}
		return resp.Failed == 0
	})
	waitFor(t, "each recipient has one copy", func() bool { return h.countOccurrences("of the batch") == len(ids) })
}
