package demo

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"quorumta/security/login"
)

// acceptDialogs counts and accepts the questions of the browser, each of which would block its tab.
func (b *browser) acceptDialogs() {
	dialogs := chromedp.Events(b.ctx, page.JavascriptDialogOpening)
	go func() { // ends with the tab
		for _, err := range dialogs {
			if err != nil {
				return
			}
			b.dialogs.Add(1)
			_, _ = chromedp.Call(b.ctx, page.HandleJavaScriptDialog, page.HandleJavaScriptDialogParams{Accept: true}) // the tab may have closed
		}
	}()
}

// expectDialogs checks how often the browser has asked before leaving a page since the last call.
func (b *browser) expectDialogs(want int64) {
	b.t.Helper()
	if got := b.dialogs.Swap(0); got != want {
		b.t.Fatalf("the browser asked %d times before leaving a page, want %d", got, want)
	}
}

// expectNothingStored checks that the page's origin has stored nothing in the browser, apart from the time zone.
func (b *browser) expectNothingStored() {
	b.t.Helper()
	stored := b.read(chromedp.Evaluate[[]string](`Promise.all([indexedDB.databases(), caches.keys()]).then(([databases, cached]) =>
		[...Object.keys(localStorage), ...Object.keys(sessionStorage), ...document.cookie.split("; "), ...databases.map((d) => d.name), ...cached, location.hash, name]
			.filter((key) => key && !key.startsWith("zone")))`, chromedp.EvalAwaitPromise))
	if len(stored) > 0 {
		b.t.Fatalf("the browser has stored %q", stored)
	}
}

// inAnotherTab requests a path with the browser's cookies, without leaving the open page.
func (b *browser) inAnotherTab(path string) {
	b.t.Helper()
	b.read(chromedp.Evaluate[int](fmt.Sprintf(`fetch(%q).then((response) => response.status)`, path), chromedp.EvalAwaitPromise))
}

// logInInAnotherTab starts a new session without leaving the open page.
func (o *operator) logInInAnotherTab() {
	o.t.Helper()
	link, err := o.stage.LoginLink(o.t.Context())
	o.must(err)
	_, key, _ := strings.Cut(link, "/enter")
	o.inAnotherTab("/enter" + key)
}

func TestTypedTextOutlivesItsSession(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	people := filepath.Join(dir, "people")
	hash, err := login.GenerateHash("sesame")
	if err == nil {
		err = os.WriteFile(people, []byte("max:"+hash+"\n"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	o := operate(t, filepath.Join(dir, "nodes"), 3, func(config []byte) []byte { return config },
		fmt.Sprintf("passwords: %q", people), "roles: {admin: [max]}", "teams: [{applications: [shop], viewer: [max]}]")
	o.checkEditorWithoutSession()
	o.checkFormWithoutSession()
	o.checkLostRole()
}

// checkEditorWithoutSession ends the session of a live page.
func (o *operator) checkEditorWithoutSession() {
	const text = "password: sesame"
	o.awaitPage("/config", []string{"Preview a new configuration"})
	o.do(chromedp.SendKeys(chromedp.CSS("#text"), text))
	o.inAnotherTab("/leave")
	o.awaitText("Your session has ended. Your text is still here.")
	o.expectDraft(text)
	o.expectNothingStored()
	o.logInInAnotherTab()
	o.awaitScript(`document.getElementById("ended") === null`)
	o.click(previewButton)
	o.await("the preview", o.text, []string{"Cannot preview"})
	o.expectDraft(text)
	o.expectNothingStored()

	// The node has the previewed text, so leaving loses only later edits.
	o.click(`nav a[href="/config"]`)
	o.expectDialogs(0)
	o.click(`a[href^="/config?draft="]`)
	o.expectDraft(text)
	o.do(chromedp.SendKeys(chromedp.CSS("#text"), "s"))
	o.click(`nav a[href="/cluster"]`)
	o.expectDialogs(1)

	// A page without text goes straight to the login.
	o.inAnotherTab("/leave")
	o.awaitText("Log in")
	o.logIn(o.stage)
}

// checkFormWithoutSession submits a form that has no live updates after its session has ended.
func (o *operator) checkFormWithoutSession() {
	const reason = "they move on Friday"
	o.awaitPage("/site/new.example/suspend", []string{"Reason"})
	o.do(chromedp.SendKeys(chromedp.CSS("#why"), reason))
	o.inAnotherTab("/leave")
	o.do(clickLive("form.panel button"))
	o.awaitText("Your session has ended. Your text is still here.")
	o.logInInAnotherTab()
	o.click("form.panel button")
	o.awaitCommand("audit suspend", []string{reason})

	o.awaitPage("/site/other.example/suspend", []string{"Reason"})
	o.do(chromedp.SendKeys(chromedp.CSS("#why"), reason))
	o.click("form.panel .acts a") // Cancel
	o.expectDialogs(0)
}

// checkLostRole takes a role away from a user who is typing on a page that requires it.
func (o *operator) checkLostRole() {
	o.do(chromedp.Navigate(o.stage.URL(o.node)+"/leave"),
		chromedp.SendKeys(chromedp.CSS("#name"), "max"), chromedp.SendKeys(chromedp.CSS("#password"), "sesame"), follow("form.login button"))
	o.awaitPage("/config", []string{"Preview a new configuration"})
	o.do(chromedp.SendKeys(chromedp.CSS("#text"), "limits"))
	config, err := os.ReadFile(o.node.Config)
	o.must(err)
	o.must(os.WriteFile(o.node.Config, bytes.Replace(config, []byte("admin: [max]"), []byte("admin: [ann]"), 1), 0o600))
	o.run("apply --force")
	o.await("the open page", o.text, []string{"Permission denied"})
	o.awaitScript(`document.querySelector("#rescued textarea").value === "limits" && document.getElementById("gone").hidden`)
}

// checkDraftFailover takes an edited draft, too large for the form that resumes a session, from a node that hangs to another.
func (c *namedNodes) checkDraftFailover() {
	text := strings.Repeat("# größer & \"quoted\"\n", 2000)
	c.enter(originOf("n1", c.n1.SMTP), "/config")
	c.awaitOtherNodes()
	c.do(paste(text), follow(previewButton))
	c.awaitUpdate()
	c.do(chromedp.Evaluate[chromedp.Void](`document.getElementById("text").focus()`), chromedp.KeyEvent("#"))
	text = c.read(chromedp.Evaluate[string](`document.getElementById("text").value`))
	c.must(c.n1.Signal(syscall.SIGSTOP))
	c.awaitText("n1 is not responding")
	c.do(clickLive(`#links a[href*="//n2.test"]`))
	c.awaitText("by node n2")
	c.expectDraft(text)
	c.expectDialogs(0)
	c.expectNothingStored()
	c.must(c.n1.Signal(syscall.SIGCONT))
}

// checkSelectAll selects all rows of the open list, which has the given number, and then none.
func (b *browser) checkSelectAll(rows int) {
	b.t.Helper()
	for _, want := range []int{rows, 0} {
		b.do(clickLive("[data-pick-all]"))
		b.awaitText(fmt.Sprint(want, " selected:"))
		b.awaitScript(fmt.Sprintf(`document.querySelectorAll("[name=ids]:checked").length === %d && document.querySelector(".actionbar button").disabled === %t`,
			want, want == 0))
	}
}
