package demo

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"quorumta/admin/api"
)

// The buttons of the configuration pages.
const (
	previewButton  = "#draft > .acts button"
	pushButton     = "#push button"
	confirmButton  = `button[formaction^="/config/confirm"]`
	rollbackButton = `form[action^="/config/version/"] button`
)

// paste replaces the content of the text box.
func paste(text string) chromedp.Action[chromedp.Void] {
	return chromedp.Evaluate[chromedp.Void](fmt.Sprintf(
		`{ const box = document.getElementById("text"); box.value = %q; box.dispatchEvent(new Event("input", {bubbles: true})) }`, text))
}

// preview pastes a configuration into the open page, and waits for the result of its preview.
func (o *operator) preview(text string, want []string, unwanted ...string) {
	o.t.Helper()
	o.do(paste(text), follow(previewButton))
	o.await("the preview", o.text, want, append(unwanted, "Replaying recorded mail")...)
	o.expectDraft(text)
}

// expectDraft checks the content of the text box.
func (o *operator) expectDraft(want string) {
	o.t.Helper()
	text := o.read(chromedp.Evaluate[string](`document.getElementById("text").value`))
	if text != want {
		o.t.Fatalf("the text box has %q, want %q", text, want)
	}
}

// submitTwice sends the form of a button twice at once, as a double click does, without leaving the page. It bypasses the
// browser's validation and the page's script, and returns the resulting pages.
func (o *operator) submitTwice(button string) []string {
	o.t.Helper()
	script := fmt.Sprintf(`(b => Promise.all([1, 2].map(() => fetch(b.getAttribute("formaction") ?? b.form.action,
		{method: "POST", body: new URLSearchParams(new FormData(b.form))}).then(r => r.text()))))(document.querySelector(%q))`, button)
	return o.read(chromedp.Evaluate[[]string](script, chromedp.EvalAwaitPromise))
}

// expectOnce submits a form twice, and checks both pages and the resulting number of stored configurations.
func (o *operator) expectOnce(button, want string, versions int) []api.StoredConfiguration {
	o.t.Helper()
	for _, page := range o.submitTwice(button) {
		if !strings.Contains(page, want) {
			o.t.Fatalf("pressing %s leads to a page without %q:\n%s", button, want, page)
		}
	}
	var status api.Status
	o.must(o.node.Query(o.t.Context(), &status, "cluster", "config", "list"))
	if len(status.Configurations) != versions {
		o.t.Fatalf("after pressing %s, the history is %+v, want %d entries", button, status.Configurations, versions)
	}
	return status.Configurations
}

// An admin corrects a configuration, pushes it although it loses mail, and returns to the original one.
func TestConfigurationPage(t *testing.T) {
	t.Parallel()
	o := operate(t, t.TempDir(), 3, func(config []byte) []byte { return config })
	o.mail("ann@corp.example", "bob@customer.example")
	o.awaitCommand("search bob@customer.example", []string{"delivered"})
	file, err := os.ReadFile(o.node.Config)
	o.must(err)
	const rule = "    - {name: loopback"
	before, _, _ := strings.Cut(string(file), rule)
	withRule := func(text string) string {
		return "\n" + strings.Replace(string(file), rule, "    - "+text+"\n"+rule, 1)
	}
	line := fmt.Sprint("line ", strings.Count(before, "\n")+2, ":")

	o.awaitPage("/config", []string{"Preview a new configuration"})
	o.preview(withRule("{name: typo, do: take}"), []string{"Cannot preview", line, "name: typo"}, "Push to all nodes")
	o.preview(withRule("{name: @typo}"), []string{"Cannot preview", strings.TrimSuffix(line, ":"), "name: @typo"}, "Push to all nodes")
	o.preview(withRule("{name: anybody, do: accept}"), []string{"cannot be pushed", "open relay", "(n1, n2, n3)"}, "Push to all nodes")

	discards := withRule(`{name: staging, if: 'rcpt.domain == "customer.example"', do: discard}`)
	harmless := withRule(`{name: harmless, if: 'rcpt.domain == "spam.example"', do: discard}`)
	o.preview(discards, []string{"Mail to 1 recipient would be handled differently", "Mail that would be lost", "rule staging", "Push to all nodes"}, "decision")
	o.expectOnce(pushButton, "you have not agreed", 0)
	o.do(clickLive("[name=accept][value=lose-mail]"))
	o.capture("preview")
	o.checkPushOfEditedText(discards, harmless)
	o.expectOnce(pushButton, "is awaiting confirmation", 2)
	o.do(chromedp.Reload())
	o.await("the pushed preview", o.text, []string{"was pushed as"}, "Push to all nodes")

	// An update keeps the text and the focus.
	o.awaitPage("/config", []string{"is awaiting confirmation", "You have a draft"}) // the edited text
	o.do(chromedp.SendKeys(chromedp.CSS("#text"), "typed"))
	history := o.expectOnce(confirmButton, "is confirmed", 2)
	o.await("the open page", o.text, []string{"is confirmed"}, "awaiting confirmation")
	o.expectDraft("typed")
	o.awaitScript(`document.activeElement.id === "text"`)

	o.preview(discards, []string{"Push to all nodes"})
	o.click(pushButton)
	o.await("the repeated push", o.text, []string{"Nothing was pushed, because this is identical"}, "is confirmed")

	o.awaitPage(fmt.Sprint("/config/version/", history[0].Number), []string{"What a rollback undoes", "name: staging", "name: loopback"}, "never confirmed")
	o.expectOnce(rollbackButton, "is the current one", 3)
	o.awaitPage("/config/version/0", []string{"is the current one", "name: loopback"}, "staging", "Roll back all nodes")
	o.awaitPage(fmt.Sprint("/config/version/", history[0].Number), []string{"nothing to roll back"}, "Roll back all nodes")

	o.checkUnconfirmedVersion(harmless)
	o.checkConfirmFromPreview(withRule(`{name: other, if: 'rcpt.domain == "junk.example"', do: discard}`), discards)
	o.expectDialogs(0)
}

// checkPushOfEditedText edits a previewed text to which the user has consented. Neither text is pushed until that is undone.
func (o *operator) checkPushOfEditedText(previewed, edited string) {
	o.do(paste(edited))
	o.await("the edited preview", o.text, []string{"Preview it again to push it"})
	o.awaitScript(fmt.Sprintf(`document.querySelector(%q).disabled`, pushButton))
	o.do(chromedp.Evaluate[chromedp.Void](`document.querySelector("[name=accept]").disabled = false`)) // as without the script
	o.expectOnce(pushButton, "This is the preview of the changed text", 0)
	o.do(paste(previewed))
	o.awaitScript(fmt.Sprintf(`!document.querySelector(%q).disabled`, pushButton))
}

// checkUnconfirmedVersion pushes a configuration, rolls it back without confirming it, and returns to it.
func (o *operator) checkUnconfirmedVersion(text string) {
	o.awaitPage("/config", []string{"is the current one"})
	o.preview(text, []string{"Push to all nodes"}, "would be lost")
	o.click(pushButton)
	o.await("the trial", o.text, []string{"is awaiting confirmation"}, "You have a draft")
	version := o.read(chromedp.Evaluate[string](`document.querySelector("#history td a").pathname`))
	o.run("cluster config rollback")
	o.await("the open page", o.text, []string{"was rolled back"}, "awaiting confirmation")
	o.awaitPage(version, []string{"Proceed although this configuration was never confirmed"})
	o.do(clickLive("[name=accept]"))
	o.expectOnce(rollbackButton, "Configuration history", 6)
}

// checkConfirmFromPreview pushes one configuration, and confirms it with the next one in the editor.
func (o *operator) checkConfirmFromPreview(first, next string) {
	o.awaitPage("/config", []string{"Preview a new configuration"})
	o.preview(first, []string{"Push to all nodes"})
	o.click(pushButton)
	o.preview(next, []string{"is still awaiting confirmation"}, "Push to all nodes")
	o.do(paste(next + "# edited"))
	o.click(confirmButton)
	o.await("the configuration page", o.text, []string{"is confirmed"})
	o.expectDraft(next + "# edited")
}
