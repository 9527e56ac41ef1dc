package demo

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"quorumta/admin/api"
)

// paste replaces the content of the text box.
func paste(text string) chromedp.Action[chromedp.Void] {
	return chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`document.getElementById("text").value = %q`, text))
}

// preview pastes a configuration into the open page, and waits for the result of its preview.
func (o *operator) preview(text string, want []string, unwanted ...string) {
	o.t.Helper()
	o.do(paste(text), follow(`form[action="/config/try"] button`))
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

// submitTwice sends a form twice at once, as a double click does, without leaving the page. It bypasses the browser's
// validation, and returns the resulting pages.
func (o *operator) submitTwice(form string) []string {
	o.t.Helper()
	script := fmt.Sprintf(`(f => Promise.all([1, 2].map(() => fetch(f.action, {method: "POST", body: new URLSearchParams(new FormData(f))}).then(r => r.text()))))(document.querySelector(%q))`, form)
	return o.read(chromedp.Evaluate[[]string](script, chromedp.EvalAwaitPromise))
}

// expectOnce submits a form twice, and checks both pages and the resulting number of stored configurations.
func (o *operator) expectOnce(form, want string, versions int) []api.StoredConfiguration {
	o.t.Helper()
	for _, page := range o.submitTwice(form) {
		if !strings.Contains(page, want) {
			o.t.Fatalf("submitting %s leads to a page without %q:\n%s", form, want, page)
		}
	}
	var status api.Status
	o.must(o.node.Query(o.t.Context(), &status, "cluster", "config", "list"))
	if len(status.Configurations) != versions {
		o.t.Fatalf("after submitting %s, the history is %+v, want %d entries", form, status.Configurations, versions)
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
	const (
		rule     = "    - {name: loopback"
		pushForm = `form[action^="/config/try/"]`
	)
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
	o.preview(discards, []string{"Mail that would be lost", "rule staging", "Push to all nodes"})
	o.click(`a[href^="/config?draft="]`)
	o.expectDraft(discards)
	o.preview(discards, []string{"Push to all nodes"})
	o.expectOnce(pushForm, "you have not agreed", 0)
	o.do(chromedp.Evaluate[chromedp.Void](`document.querySelector("[name=accept_loss]").click()`))
	o.expectOnce(pushForm, "is awaiting confirmation", 2)
	o.do(chromedp.Reload())
	o.await("the pushed preview", o.text, []string{"was pushed as"}, "Push to all nodes")

	o.awaitPage("/config", []string{"is awaiting confirmation"})
	o.do(paste("typed"))
	history := o.expectOnce(`form[action="/config/confirm"]`, "is confirmed", 2)
	o.await("the open page", o.text, []string{"is confirmed"}, "awaiting confirmation")
	o.expectDraft("typed")

	o.click(chromedp.CSS(fmt.Sprintf(`a[href="/config/version/%d"]`, history[0].Number)))
	o.await("the first configuration", o.text, []string{"What a rollback undoes", "name: staging", "name: loopback"})
	o.expectOnce(`form[action^="/config/version/"]`, "is the current one", 3)
	o.awaitPage("/config/version/0", []string{"is the current one", "name: loopback"}, "staging", "Roll back all nodes")

	o.awaitPage("/config", []string{"is the current one"})
	o.preview(withRule(`{name: harmless, if: 'rcpt.domain == "spam.example"', do: discard}`), []string{"Push to all nodes"}, "would be lost")
	o.click(pushForm + " button")
	o.await("the trial", o.text, []string{"is awaiting confirmation"})
	o.run("cluster config rollback")
	o.await("the open page", o.text, []string{"was rolled back"}, "awaiting confirmation")
}
