package demo

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"quorumta/internal/testenv"
)

// The widths of a phone and a desktop, and the greatest height of the header, in pixels.
const (
	phoneWidth      = 390
	desktopWidth    = 1280
	maxHeaderHeight = 64
)

// The tests of transcripts, searches and the report check the remaining pages.
func TestPagesRenderAndAreAccessible(t *testing.T) {
	b, s := browse(t), stage(t)
	b.logIn(s)
	message := b.deliver(s, sampleMessage{
		From: "pages@" + acceptingDomain, To: []string{"maria@" + fullMailboxDomain, "lena@" + acceptingDomain}, Subject: "Invoice 2218",
	})
	base := s.URL(s.firstRunningNode())
	axe := axeSource(t)
	for _, page := range []struct{ at, want string }{
		{base + "/", sceneVerdict},
		{base + "/messages", "Search examples"},
		{base + "/messages?q=" + fullMailboxDomain, "Mailbox is full"},
		{message, "Deferred for maria@campus.example: the mailbox is full"},
		{base + "/sites", "Active destinations"},
		{base + "/site/" + unreachableDomain, "connection refused"},
		{base + "/cluster", "can be stopped safely"},
		{base + "/apps", "Webhook orders of shop is failing"},
		{base + "/app/shop", "Webhook orders of shop is failing"},
		{base + "/act/hold?id=" + path.Base(message), "Other operators can read this later."},
		{base + "/act/edit?id=" + path.Base(message), "The recipients that are still queued"},
		{base + "/act?q=" + fullMailboxDomain, "Choose an action"},
		{base + "/site/" + unreachableDomain + "/suspend", "Duration"},
		{base + "/node/n2/stop", "Safe to stop?"},
		{base + "/charts?last=hour", "Recipients per minute"},
		{base + "/charts?of=domain&name=" + fullMailboxDomain + "&last=week", "Mail to campus.example in the last week"},
		{base + "/senders", "pages@" + acceptingDomain},
		{base + "/messages?q=is:refused", "was rejected by the rule “listed”"},
		{base + "/audit?class=admin", "Created a web UI login link"},
		{base + "/site/new.example/reroute", "Next hops"},
		{base + "/login", "Password login is not configured."},
		{base + "/messages?q=mraia@" + fullMailboxDomain, "Did you mean maria@campus.example?"},
		{base + "/dead-letters", "A dead letter is"},
		{base + "/app/shop/suppressions", "Suppressed recipients"},
		{base + "/clients", "Clients"},
		{base + "/config", "Preview a new configuration"},
		{base + "/config/version/0", "Settings"},
		{base + "/nowhere", "Overview"},
	} {
		b.reloadUntil(page.at, page.want) // not every page refreshes itself, and a busy node may time out
		b.checkLayout(page.at, axe)
	}
	b.checkEditorPages(s, axe)
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.complaints {
		t.Errorf("unexpected console message: %s", c)
	}
}

// checkEditorPages checks the preview of a configuration, and the page that returns its text after the session has ended.
func (b *browser) checkEditorPages(s *webDemo, axe string) {
	node := s.firstRunningNode()
	config, err := os.ReadFile(node.Config)
	if err != nil {
		b.t.Fatal(err)
	}
	b.reloadUntil(s.URL(node)+"/config", "Preview a new configuration")
	b.do(paste(strings.Replace(string(config), "name: listed", "name: blocked", 1)), follow(previewButton))
	b.awaitText("How the settings would change")
	b.checkLayout("the preview", axe)

	b.reloadUntil(s.URL(node)+"/site/new.example/suspend", "Duration")
	b.do(chromedp.SendKeys(chromedp.CSS("#why"), "they move"),
		chromedp.Evaluate[chromedp.Void](`fetch("/leave").then(() => { setTimeout(() => document.querySelector("form.panel").submit()) })`, chromedp.EvalAwaitPromise))
	b.awaitText("It is not stored anywhere")
	b.checkLayout("the unsent text", axe)
}

// The menu, the charts and the explanations of states need no mouse.
func TestFrameWorksOnAPhoneAndByKeyboard(t *testing.T) {
	b, s := browse(t), stage(t)
	b.logIn(s)
	message := b.deliver(s, sampleMessage{From: "keys@" + acceptingDomain, To: []string{"maria@" + fullMailboxDomain}, Subject: "Keys"})
	b.do(chromedp.EmulateViewport(phoneWidth, 800), colorScheme("dark"))
	b.reloadUntil(message, "What the states mean", "The relay tries again by itself")

	for to, name := range map[string]string{"/messages?q=is:open": "Queue", "/dead-letters": "Dead letters", "/config": "Configuration", "/": "Overview"} {
		b.useMenu(to)
		b.awaitScript(fmt.Sprintf(`document.querySelector("nav [aria-current]").textContent === %q && !document.querySelector("[autofocus]")`, name))
	}

	b.reloadUntil(s.URL(s.firstRunningNode())+"/charts?last=hour", "Recipients per minute")
	b.do(chromedp.KeyEvent(kb.Tab))
	b.awaitScript(`document.activeElement.textContent === "Skip to content"`)
	b.do(chromedp.Evaluate[chromedp.Void](`document.querySelector("main .acts a:last-of-type").focus()`), chromedp.KeyEvent(kb.Tab))
	b.awaitScript(`/Delivered: \d/.test(document.activeElement.innerText)`)
	b.do(chromedp.KeyEvent(kb.ArrowLeft))
	b.awaitScript(`/Delivered: \d/.test(document.activeElement.innerText) && !document.activeElement.innerText.includes("so far")`)
}

// useMenu follows a link of the menu, which it first opens on a phone.
func (b *browser) useMenu(to string) {
	b.t.Helper()
	if b.read(chromedp.Evaluate[bool](`document.querySelector("header button").checkVisibility()`)) {
		b.do(clickLive("header button"))
	}
	b.click(chromedp.CSS(fmt.Sprintf("nav a[href=%q]", to)))
}

// checkLayout checks that the open page fits a phone with enlarged text, and that it fits and is accessible on a phone
// in the dark color scheme and on a desktop in the light one.
func (b *browser) checkLayout(name, axe string) {
	b.t.Helper()
	for _, screen := range []struct {
		width  int64
		scheme string
	}{{250, ""}, {phoneWidth, "dark"}, {desktopWidth, "light"}} {
		b.do(chromedp.EmulateViewport(screen.width, 800))
		width := b.read(chromedp.Evaluate[int64]("document.documentElement.scrollWidth"))
		header := b.read(chromedp.Evaluate[int](`document.querySelector("header").offsetHeight`))
		if width > screen.width || header > maxHeaderHeight {
			b.t.Errorf("%s at %d pixels: the page is %d pixels wide, and its header %d high", name, screen.width, width, header)
		}
		if screen.scheme == "" {
			continue
		}
		b.do(colorScheme(screen.scheme))
		for _, v := range b.violations(axe) {
			b.t.Errorf("%s at %d pixels, %s: %s", name, screen.width, screen.scheme, v)
		}
	}
}

// colorScheme selects the light or dark color scheme, and reduced motion, without which live updates are highlighted.
func colorScheme(scheme string) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		features := []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}, {Name: "prefers-reduced-motion", Value: "reduce"}}
		_, err := cdp.Call(ctx, tab, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: features})
		return err
	})
}

// violations returns the page's accessibility violations, as found by axe-core. Live updates wait meanwhile, because
// axe-core cannot measure an element that is replaced during its run.
func (b *browser) violations(axe string) []string {
	b.t.Helper()
	if !b.read(chromedp.Evaluate[bool](`"axe" in window`)) {
		b.do(chromedp.Evaluate[chromedp.Void](axe))
	}
	return b.read(chromedp.Evaluate[[]string](`{
		const setHidden = (value) => {
			Object.defineProperty(document, "hidden", {value, configurable: true});
			document.dispatchEvent(new Event("visibilitychange"));
		};
		setHidden(true);
		axe.run({resultTypes: ["violations"]}).finally(() => setHidden(false))
			.then(r => r.violations.map(v => v.id + ": " + v.nodes.map(n => n.html).join(" ")));
	}`, chromedp.EvalAwaitPromise))
}

// The accessibility check detects violations that are planted in a page.
func TestAccessibilityCheckFindsPlantedViolations(t *testing.T) {
	axe := axeSource(t)
	b, s := browse(t), stage(t)
	b.logIn(s)
	for defect, plant := range map[string]string{
		"image-alt":      `const x = new Image(); x.src = "/look/icon.svg"; main.append(x)`,
		"label":          `main.append(document.createElement("input"))`,
		"color-contrast": `const x = document.createElement("p"); x.textContent = "pale"; x.className = "pale"; main.append(x); x.style.color = "rgb(200, 200, 200)"; x.style.background = "rgb(255, 255, 255)"`,
	} {
		b.do(chromedp.Navigate(s.URL(s.firstRunningNode())+"/messages"),
			chromedp.Evaluate[chromedp.Void](`{ const main = document.getElementById("main"); `+plant+` }`))
		if found := b.violations(axe); len(found) != 1 || !strings.HasPrefix(found[0], defect+": ") {
			t.Errorf("planted %s, but axe-core found %q", defect, found)
		}
	}
}

// axeSource returns the source of axe-core, which checks pages for accessibility.
func axeSource(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(testenv.InstallNPMPackage(t, "axe-core@4"), "axe-core/axe.min.js"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
