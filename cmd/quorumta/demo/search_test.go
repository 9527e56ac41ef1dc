package demo

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"quorumta/internal/testenv"
)

// helpDeskRules reject, discard or quarantine mail by its recipient.
const helpDeskRules = `
  rcpt:
    - {name: closed, if: rcpt.domain == "closed.example", do: reject}
    - {name: junk, if: rcpt.domain == "junk.example", do: discard}
    - {name: suspect, if: rcpt.domain == "suspect.example", do: hold}
#`

// A help desk finds mail by a part of a name and a rough time, and acts on it.
func TestHelpDeskFindsAndChangesMail(t *testing.T) {
	t.Parallel()
	axe := axeSource(t)
	full := startNextHop(t)
	full.setRcptReply("452 4.2.2 Mailbox is full")
	gone := startNextHop(t)
	gone.setRcptReply("550 5.1.1 No such user")
	routers := withRouters("", routeTo("harbour-foods", startNextHop(t).address, ""), routeTo("full", full.address, ""), routeTo("gone", gone.address, ""))
	people := filepath.Join(t.TempDir(), "people")
	hash := sha256.Sum256([]byte("secret"))
	if err := os.WriteFile(people, []byte("max:{SHA256}"+base64.StdEncoding.EncodeToString(hash[:])+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	o := operate(t, t.TempDir(), 3, func(config []byte) []byte {
		return routers(bytes.Replace(config, []byte("\n  rcpt:"), []byte(helpDeskRules), 1))
	}, fmt.Sprintf("passwords: %q", people), `teams: [{applications: ["client:127.0.0.1"], operator: [max]}]`)
	o.checkPartsOfNames(axe)
	o.checkOneList(axe)
	o.checkSelectedRows()
	o.checkPartialMatchActions(axe)
	o.checkDeadLetterRows()
	o.checkTeamForms(axe)
}

// search loads the results of a query until they contain all the texts.
func (o *operator) search(query string, texts ...string) {
	o.t.Helper()
	o.reloadUntil(o.stage.URL(o.node)+"/messages?q="+url.QueryEscape(query), texts...)
}

// listedTexts returns the text of the elements that a selector matches.
func (o *operator) listedTexts(selector string) []string {
	o.t.Helper()
	return o.read(chromedp.Evaluate[[]string](fmt.Sprintf(`[...document.querySelectorAll(%q)].map(e => e.textContent)`, selector)))
}

// confirm submits the open confirmation page, and waits for the texts of its result.
func (o *operator) confirm(reason string, want ...string) {
	o.t.Helper()
	o.fillIn("why", reason)
	o.click("form.panel button")
	o.await("the result", o.text, want)
}

// checkPartsOfNames searches as a caller speaks.
func (o *operator) checkPartsOfNames(axe string) {
	found := []string{"1 partial match", "ann.lee@harbour-foods.example"}
	sent := time.Now()
	o.mail(sender, found[1])
	for _, query := range []string{"harbour", "Harbour Foods since:1h", "to:lee", "ann lee in the last 2 hours"} {
		o.search(query, found...)
	}
	// The browser and the nodes share this machine's time zone.
	for _, when := range []string{sent.Format("3:04pm"), sent.Format("around 15:04")} {
		o.search(found[1]+" "+when, "1 message matching", "was read as a time")
	}
	o.awaitPage("/messages?to=harbour+foods&since=1h", found)
	o.checkLayout("partial match", axe)
	o.awaitPage("/act/remove?q=-to:*@bank.example", []string{"patterns are not supported"})

	o.do(chromedp.EmulateViewport(1280, 800))
	for _, page := range []string{"/messages", "/dead-letters"} {
		o.awaitPage(page, nil)
		cutOff := o.read(chromedp.Evaluate[[]string](`[...document.querySelectorAll("input[placeholder]")].filter(e => {
			e.value = e.placeholder;
			return e.scrollWidth > e.clientWidth;
		}).map(e => e.placeholder)`))
		if len(cutOff) > 0 {
			o.t.Errorf("%s cuts off the placeholders %q", page, cutOff)
		}
	}
}

// checkOneList sends mail with different fates through different nodes, and expects it in one list.
func (o *operator) checkOneList(axe string) {
	const from = "mixed@shop.example"
	for i, to := range []string{"a@closed.example", "b@full.example", "c@junk.example", "d@closed.example", "e@harbour-foods.example"} {
		testenv.Retry(o.t, browserTimeout, 100*time.Millisecond, func() error {
			err := sendSample(o.t.Context(), o.stage.Cluster.Nodes[i%3].SMTP, sampleMessage{From: from, To: []string{to}, Subject: "Mixed"})
			if err != nil && strings.Contains(err.Error(), "550") && strings.HasSuffix(to, "@closed.example") {
				return nil
			}
			return err
		})
	}
	o.search(from, "2 messages matching", "1 discard", "rejections", "Mailbox is full", "e@harbour-foods.example")
	var order []string
	for _, row := range o.listedTexts(".mail > li") {
		before, _, _ := strings.Cut(strings.ReplaceAll(row, from, ""), "@")
		order = append(order, before[len(before)-1:])
	}
	// A busy node may have deferred a message first, which is listed too.
	if order = slices.Compact(order); strings.Join(order, "") != "edcba" {
		o.t.Errorf("the recipients are listed as %q, want the newest first", order)
	}
	if text := o.text(); regexp.MustCompile(`\b[245]\d\d [245]\.\d|All shards|got 250`).MatchString(text) {
		o.t.Errorf("the results mention reply codes or shards:\n%s", text)
	}
	for _, size := range [][2]int64{{1280, 800}, {390, 844}} {
		o.do(chromedp.EmulateViewport(size[0], size[1]))
		if below := o.read(chromedp.Evaluate[float64](`document.querySelector(".mail > li").getBoundingClientRect().bottom - innerHeight`)); below > 0 {
			o.t.Errorf("at %d pixels, the first result ends %.0f pixels below the fold", size[0], below)
		}
	}
	o.checkLayout("one list", axe)
}

// setScripts enables or disables the scripts of the pages that are loaded afterward.
func (o *operator) setScripts(enabled bool) {
	o.do(chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		_, err := cdp.Call(ctx, tab, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: !enabled})
		return err
	}))
}

// checkSelectedRows holds two of three messages, with the keyboard and without JavaScript.
func (o *operator) checkSelectedRows() {
	const from = "rows@shop.example"
	for _, name := range []string{"first", "second", "third"} {
		o.mail(from, name+"@full.example")
	}
	o.setScripts(false)
	o.search("from:"+from+" is:deferred", "3 deferred messages")
	o.click(`button[formaction="/act/hold"]`)
	o.await("the action without rows", o.text, []string{"No message is selected"})
	o.click("main a.button")
	o.do(chromedp.SendKeys(chromedp.CSS(".mail > li:nth-child(1) input"), " "), chromedp.SendKeys(chromedp.CSS(".mail > li:nth-child(3) input"), " "),
		chromedp.SendKeys(chromedp.CSS(`button[formaction="/act/hold"]`), kb.Enter))
	o.await("the confirmation", o.text, []string{"Hold 2 messages?", "first@full.example", "third@full.example"}, "second@")
	o.expectRefusal("A reason is required", "why", " ")
	o.await("the returned form", o.text, []string{"Hold 2 messages?"})
	o.setScripts(true)
	o.confirm("wrong price", "Held: 2 messages", "first@full.example", "third@full.example")
	o.search("is:open from:"+from, "3 messages in the queue")
	o.search("is:held from:"+from, "2 held messages")

	o.reloadUntil(o.stage.URL(o.stage.Cluster.Nodes[2])+"/audit?words=first@full.example", "Held 2 messages", "wrong price")
	o.awaitPage("/audit?words=second@full.example+held", []string{"No matching entries"})
}

// checkPartialMatchActions changes partial matches only on request, and only their matching recipients.
func (o *operator) checkPartialMatchActions(axe string) {
	o.mail("hacked@shop.example", "a@full.example")
	o.mail("ann@hacked-shop.example", "b@full.example")
	o.mail(sender, "joanna.lee@full.example", "bob@full.example")
	o.search("from:hacked", "1 message from hacked, plus 1 partial match", "Suspend all mail from ann@hacked-shop.example")
	o.awaitPage("/act/remove?q=from:hacked", []string{"Remove 1 message?"}, "hacked-shop")
	o.search("from:hacked", "Act on exact and partial matches")
	o.click(`main a[href*="partial=1"]`)
	o.click(`main a[href^="/act/remove"]`)
	o.await("the confirmation", o.text, []string{"Remove 2 messages?", "ann@hacked-shop.example"})
	o.checkLayout("confirmation", axe)
	o.confirm("spam", "Removed: 2 messages", "b@full.example")
	o.checkLayout("result", axe)

	o.search("to:joann", "1 partial match")
	o.do(clickLive(".mail input"))
	o.click(`button[formaction="/act/hold"]`)
	o.confirm("only one", "Held")
	o.search("to:joanna.lee is:held", "1 held message")
	o.search("to:bob@full.example is:held", "No held messages")
}

// checkDeadLetterRows resends one of two dead letters, and a failed message that matches partly.
func (o *operator) checkDeadLetterRows() {
	o.mail("nobody@gone.example", "older@gone.example")
	o.mail("nobody@gone.example", "newer@gone.example")
	o.reloadUntil(o.stage.URL(o.node)+"/dead-letters", "2 dead letters")
	o.checkSelectAll(2)
	original := o.read(chromedp.Evaluate[string](`document.querySelector(".mail a").href`))
	o.do(clickLive(".mail input"))
	o.click(`button[formaction="/retained/resend-dead-letters"]`)
	o.await("the confirmation", o.text, []string{"Resend 1 message?", "newer@gone.example"}, "older@")
	o.confirm("repaired", "Resent: 1 message", "newer@gone.example")
	o.click(".mail a")
	o.await("the new message", o.text, []string{"resent by root"}, path.Base(original))
	o.reloadUntil(o.stage.URL(o.node)+"/audit?class=mail&words=newer@gone.example", "Resent", "all dead letters")

	o.awaitPage("/retained/resend-failed?q=to:olde", []string{"Nothing to resend"})
	o.awaitPage("/retained/resend-failed?q=to:olde&partial=1", []string{"Resend 1 message?"})
	o.confirm("repaired", "Resent: 1 message", "older@gone.example")
}

// openOnlyResult opens the page of the only message that a query finds.
func (o *operator) openOnlyResult(query string) {
	o.t.Helper()
	o.search(query, "1 ", "Export CSV")
	o.click(".mail a")
}

// checkTeamForms uses Edit and Resend as a team's operator, who can neither add recipients nor end a quarantine.
func (o *operator) checkTeamForms(axe string) {
	o.mail("edit@shop.example", "keep@full.example", "drop@full.example")
	o.mail("resend@harbour-foods.example", "again@gone.example")
	o.mail("quarantine@shop.example", "x@suspect.example")
	o.openOnlyResult("from:quarantine is:held")
	o.await("the message", o.text, []string{"Release…"}, "Release the restored copy")

	o.do(chromedp.Navigate(o.stage.URL(o.node)+"/leave"), chromedp.Navigate(o.stage.URL(o.node)+"/login"))
	o.fillIn("name", "max", "password", "secret")
	o.click("form.panel button")
	o.openOnlyResult("from:quarantine is:held")
	o.await("the message", o.text, []string{"Remove…"}, "Release…", "Reroute…")

	o.openOnlyResult("from:edit is:deferred")
	o.await("the message", o.text, []string{"Deferred for 2 recipients"})
	o.click(`a[href^="/act/edit"]`)
	o.await("the form", o.text, []string{"do not allow sending this message to other addresses"}, "You can change, add")
	o.checkLayout("recipient checkboxes", axe)
	o.do(clickLive(`input[value="drop@full.example"]`))
	o.fillIn("why", "left the company")
	o.click("form.panel button")
	o.search("to:drop@full.example is:removed", "1 removed message")

	o.openOnlyResult("to:again@gone.example is:failed")
	o.click(`a[href$="/resend"]`)
	o.await("the form", o.text, []string{"again@gone.example", "do not allow sending"}, "You can change, add")
	o.confirm("repaired", "resent by max")
}
