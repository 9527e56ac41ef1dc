package demo

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"quorumta/admin/api"
	"quorumta/internal/testenv"
	"quorumta/sendapi/keys"
)

// fillIn sets the fields of the open form, given as IDs and values.
func (o *operator) fillIn(fields ...string) {
	o.t.Helper()
	for i := 0; i < len(fields); i += 2 {
		o.do(chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`document.getElementById(%q).value = %q`, fields[i], fields[i+1])))
	}
}

// expectRefusal submits the open form with the given input, and checks that it returns with the cause and the input.
func (o *operator) expectRefusal(cause string, fields ...string) {
	o.t.Helper()
	o.fillIn(fields...)
	o.click("form.panel button")
	o.await("the returned form", o.text, []string{cause})
	for i := 0; i < len(fields); i += 2 {
		o.awaitScript(fmt.Sprintf(`document.getElementById(%q).value === %q`, fields[i], fields[i+1]))
	}
}

// confirmRepeatedly submits the open form twice at once, and then once more with a click.
func (o *operator) confirmRepeatedly(reason, want string) {
	o.t.Helper()
	o.fillIn("why", reason)
	o.submitTwice("form.panel button")
	o.click("form.panel button")
	o.await("the result", o.text, []string{want}, "Not changed")
}

// expectRecord checks that the words find one action in the audit log, which has changed count items.
func (o *operator) expectRecord(words string, count int) {
	o.t.Helper()
	o.await("the audit records for "+words, func() string {
		var found api.AuditResponse
		_ = o.node.Query(o.t.Context(), &found, append([]string{"audit"}, strings.Fields(words)...)...) // an error leaves no records
		var counts []int
		for _, a := range found.Records {
			counts = append(counts, a.Count)
		}
		return fmt.Sprint(counts)
	}, []string{fmt.Sprint([]int{count})})
}

func TestActionsHappenOnceToWhatWasConfirmed(t *testing.T) {
	b, s := browse(t), stage(t)
	b.logIn(s)
	o := &operator{b, s, s.firstRunningNode()}
	const sender = "once@" + acceptingDomain
	var id string
	for range 3 {
		id = path.Base(b.deliver(s, sampleMessage{From: sender, To: []string{"maria@" + fullMailboxDomain}, Subject: "Once"}))
	}
	o.checkWrongInput(id)

	o.awaitPage("/act/hold?id="+id, []string{"Hold 1 message?"})
	o.confirmRepeatedly("once-single", "Held by root")
	o.awaitPage("/act/hold?q=from:"+sender, []string{"Hold 2 messages?", "1 message: already held"})
	o.awaitPage("/act/release?q=from:"+sender, []string{"Release 1 message?", "2 messages: not held"})
	o.confirmRepeatedly("once-lifted", "Retried")
	o.expectRecord("released once-lifted", 1)

	// The form of one node is submitted to another, as behind a load balancer.
	o.awaitPage("/act/remove?q=from:"+sender, []string{"Remove 3 messages?"})
	o.fillIn("why", "once-bulk")
	form := o.read(chromedp.Evaluate[string](`document.getElementById("why").defaultValue = "once-bulk"; document.querySelector("form.panel").outerHTML`))
	o.confirmRepeatedly("once-bulk", "Removed: 3 messages")
	o.do(chromedp.Evaluate[chromedp.Void]("history.back()"))
	o.await("the previous page", o.text, []string{"There is nothing to remove"})
	o.do(chromedp.Navigate(s.URL(s.Cluster.Nodes[2])+"/messages"),
		chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`document.getElementById("main").innerHTML = %q`, form)))
	o.click("form.panel button")
	o.await("the result on another node", o.text, []string{"Removed: 3 messages"}, "Not changed")
	o.expectRecord("removed once-bulk", 3)

	bounce := b.deliver(s, sampleMessage{To: []string{"maria@" + fullMailboxDomain}, Subject: "No sender"})
	o.awaitPage("/message/"+path.Base(bounce), []string{"Remove…"}, "Bounce…")
	o.awaitPage("/act/bounce?id="+path.Base(bounce), []string{"There is nothing to bounce", "use Remove instead"})
	o.checkSuppressions()
}

// checkWrongInput corrects the forms of a message and a domain, and undoes the message's reroute.
func (o *operator) checkWrongInput(id string) {
	o.awaitPage("/act/edit?id="+id, []string{"Edit recipients of 1 message?"})
	o.expectRefusal("maria.example", "recipients", "maria.example", "why", "a typo")
	o.awaitPage("/site/once.example/reroute", []string{"Next hops"})
	o.expectRefusal("write a port after a colon", "hosts", "127.0.0.1 27902", "for", "4h", "why", "they move")
	o.awaitPage("/act/reroute?id="+id, []string{"Reroute 1 message?"})
	o.expectRefusal("is not a valid host", "hosts", "bad host!!", "why", "they move")
	o.expectRefusal("A reason is required", "hosts", "127.0.0.1:1", "why", "  ")
	o.confirmRepeatedly("they move", "Undo the reroute…")
	o.click(`a[href^="/act/undo-reroute"]`)
	o.confirmRepeatedly("they are back", "Normal routing restored")
	o.await("the message", o.text, nil, "Undo the reroute…")
}

// suppress makes the application news suppress addresses that do not exist.
func (o *operator) suppress(addresses ...string) {
	key, line, err := keys.Generate("news", "test")
	o.must(err)
	file := filepath.Join(shared.dir, "nodes", "applications")
	known, err := os.ReadFile(file)
	o.must(err)
	o.must(os.WriteFile(file, append(known, line+"\n"...), 0o600))
	body, err := json.Marshal(map[string]any{"key": "once", "from": "news@" + acceptingDomain, "to": addresses, "subject": "News", "text": "Hello."})
	o.must(err)
	testenv.Retry(o.t, browserTimeout, 250*time.Millisecond, func() error {
		r, err := http.NewRequestWithContext(o.t.Context(), http.MethodPost,
			"http://"+offsetPort(o.node.SMTP, apiPortOffset)+"/v1/MessageSend", bytes.NewReader(body))
		o.must(err)
		r.Header = http.Header{"Authorization": {"Bearer " + key}, "Content-Type": {"application/json"}}
		response, err := http.DefaultClient.Do(r)
		o.must(err)
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
		return nil
	})
}

// checkSuppressions removes one of two suppressions, and mistypes the other.
func (o *operator) checkSuppressions() {
	const first, second = "a@" + rejectingDomain, "b@" + rejectingDomain
	o.suppress(first, second)
	o.awaitCommand("suppression list", []string{first, second})
	o.awaitPage("/app/news", []string{first, second})
	o.click(`a[href*="/lift?address=a"]`)
	o.confirmRepeatedly("once-asked", "Removed the suppression of "+first)
	o.awaitPage("/app/news/lift", []string{"Remove a suppression?"})
	o.expectRefusal("is not suppressed", "address", "bb@"+rejectingDomain, "why", "once-asked")
	o.expectRefusal("not a valid email address", "address", "b", "why", "once-asked")
	o.awaitPage("/app/news/suppressions?q="+rejectingDomain, []string{second}, first)
	o.expectRecord("once-asked", 1)
}
