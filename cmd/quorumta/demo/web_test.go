package demo

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/internal/timeutil"
)

// shared is the cluster used by all tests in this file, because it takes seconds to start.
var shared struct {
	once   sync.Once
	stage  *webDemo
	binary string
	dir    string
	err    error
}

func TestMain(m *testing.M) {
	status := m.Run()
	if shared.stage != nil {
		shared.stage.Close()
	}
	if shared.dir != "" {
		_ = os.RemoveAll(shared.dir)
	}
	os.Exit(status)
}

func stage(t *testing.T) *webDemo {
	t.Helper()
	testenv.SkipIfShort(t, "starts nodes")
	shared.once.Do(func() {
		if shared.dir, shared.err = os.MkdirTemp("", "quorumta-view-"); shared.err != nil {
			return
		}
		if shared.binary, shared.err = testenv.FindOrBuildBinary(shared.dir); shared.err != nil {
			return
		}
		shared.stage, shared.err = startWebDemo(context.Background(), shared.binary, filepath.Join(shared.dir, "nodes"), 3)
	})
	if shared.err != nil {
		t.Fatal(shared.err)
	}
	return shared.stage
}

// browserTimeout allows for a browser on a busy machine.
const browserTimeout = time.Minute

// disabledFeatures lists Chromium features that cost time without affecting pages: those that chromedp
// disables, spare frames and processes, and the browser's own toolbars.
const disabledFeatures = "Translate,BlinkGenPropertyTrees,RenderDocument,BackForwardCache,SpareRendererForSitePerProcess," +
	"InitialWebUI,WebUIReloadButton,WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,PreloadTopChromeWebUI"

// browser is a real Chromium with one tab.
type browser struct {
	t   *testing.T
	ctx context.Context
	// complaints holds the page's console messages and exceptions.
	mu         sync.Mutex
	complaints []string
	// dialogs counts the times that the browser has asked before leaving a page.
	dialogs atomic.Int64
}

func browse(t *testing.T, more ...chromedp.ExecAllocatorOption) *browser {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(testenv.RequireProgram(t, "chromium", "chromium")),
		chromedp.NoSandbox, chromedp.StartTimeout(browserTimeout),
		chromedp.DisableGPU, chromedp.Flag("disable-lcd-text", true), chromedp.Flag("disable-features", disabledFeatures))
	allocated, cancel := chromedp.NewExecAllocator(t.Context(), append(options, more...)...)
	t.Cleanup(cancel)
	b := &browser{t: t}
	ctx, end := chromedp.NewContext(allocated, chromedp.WithListener(b.recordComplaint))
	t.Cleanup(end)
	b.ctx = ctx
	return b
}

// recordComplaint records an event of the tab if it is a console message or an exception.
func (b *browser) recordComplaint(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		exception := &chromedp.ExceptionError{ExceptionDetails: e.ExceptionDetails}
		b.complaints = append(b.complaints, exception.Error())
	case *runtime.EventConsoleAPICalled:
		b.complaints = append(b.complaints, fmt.Sprint(e.Type, " ", e.Args))
	}
}

// do runs the actions in order, and fails the test on an error or timeout.
func (b *browser) do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	b.read(chromedp.Steps(actions...))
}

// read returns the result of an action, and fails the test on an error or timeout.
func (b *browser) read[T any](action chromedp.Action[T]) T {
	b.t.Helper()
	result, err := b.try(action)
	if err != nil {
		b.failWithPage(err)
	}
	return result
}

// try runs an action with a timeout. It starts the browser if necessary.
func (b *browser) try[T any](action chromedp.Action[T]) (T, error) {
	if chromedp.FromContext(b.ctx).Target == nil {
		if err := chromedp.Do(b.ctx); err != nil { // the browser lives as long as the context that starts it
			var zero T
			return zero, err
		}
		b.acceptDialogs()
	}
	ctx, cancel := context.WithTimeout(b.ctx, browserTimeout)
	defer cancel()
	return chromedp.Run(ctx, action)
}

// failWithPage fails the test with err and, if they are available, the URL and the text of the open page.
func (b *browser) failWithPage(err error) {
	b.t.Helper()
	var text string
	at, locationErr := b.try(chromedp.Location())
	if locationErr == nil {
		text, _ = b.try(chromedp.Text(chromedp.CSS("body")))
	}
	b.t.Fatalf("at %s: %v\n%s", at, err, text)
}

// logIn logs in to the web UI with a login link.
func (b *browser) logIn(s *webDemo) {
	b.t.Helper()
	link, err := s.LoginLink(b.t.Context())
	if err != nil {
		b.t.Fatal(err)
	}
	b.do(chromedp.Navigate(link), chromedp.WaitVisible(chromedp.CSS("dl.figures")))
}

// awaitText waits until the page contains text.
func (b *browser) awaitText(text string) {
	b.t.Helper()
	for deadline := time.Now().Add(browserTimeout); ; {
		switch {
		case b.hasText(text):
			return
		case time.Now().After(deadline):
			b.failWithPage(fmt.Errorf("the page does not say %q", text))
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// hasText reports whether the page contains text now. It returns false during navigation.
func (b *browser) hasText(text string) bool {
	exists, err := b.try(chromedp.Evaluate[bool](fmt.Sprintf("document.body.innerText.includes(%q)", text)))
	return err == nil && exists
}

func (b *browser) click(selector chromedp.CSS) {
	b.t.Helper()
	b.do(follow(selector))
}

// follow clicks a link or button and waits for the next page to load. An element found before that would have
// a stale node ID.
func follow(selector chromedp.CSS) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, _ *chromedp.Target) error {
		_, err := chromedp.RunResponse(ctx, clickLive(selector))
		return err
	})
}

// clickScript clicks the element that a selector matches, and reports false if it is missing, hidden or covered.
const clickScript = `(() => {
	const element = document.querySelector(%q);
	element?.scrollIntoView({ block: "center", behavior: "instant" });
	const box = element?.getClientRects()[0];
	if (!box || !element.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2))) return false;
	element.click();
	return true;
})()`

// clickLive clicks an element as soon as a user could. It finds and clicks it in one script, because a live update
// could otherwise move or replace it in between.
func clickLive(selector chromedp.CSS) chromedp.Action[chromedp.Void] {
	return chromedp.Func(func(ctx context.Context, tab *chromedp.Target) error {
		for {
			clicked, err := chromedp.Evaluate[bool](fmt.Sprintf(clickScript, string(selector)))(ctx, tab)
			if clicked || err != nil {
				return err
			}
			if !timeutil.Sleep(ctx, 20*time.Millisecond) {
				return fmt.Errorf("cannot click %s: %w", selector, ctx.Err())
			}
		}
	})
}

// send submits a message to a node, retrying while the node is too busy.
func (b *browser) send(s *webDemo, l sampleMessage) {
	b.t.Helper()
	testenv.Retry(b.t, browserTimeout, 100*time.Millisecond, func() error {
		return sendSample(b.t.Context(), s.Cluster.Nodes[0].SMTP, l)
	})
}

// deliver sends a message and returns the URL of its page once a search finds it.
func (b *browser) deliver(s *webDemo, l sampleMessage) (page string) {
	b.t.Helper()
	marker := strings.ToLower(rand.Text()[:12])
	l.Subject += " " + marker
	b.send(s, l)
	for range 100 {
		b.do(chromedp.Navigate(s.URL(s.firstRunningNode())+"/messages?q=subject:"+marker), chromedp.WaitVisible(chromedp.CSS("h1")))
		page = b.read(chromedp.Evaluate[string](`document.querySelector(".mail a")?.href ?? ""`))
		if page != "" {
			return page
		}
	}
	b.t.Fatalf("the search did not find the message from %s", l.From)
	return ""
}

// sceneVerdict starts the overview while all shards work. One next hop of the scene is always down.
const sceneVerdict = "Mail is being accepted, but not delivered to"

// Untrusted input is always displayed as text, never as markup.
func TestMarkupStaysText(t *testing.T) {
	b, s := browse(t), stage(t)
	b.logIn(s)
	const markup = `<img src=x onerror=document.title='broken'><b>bold</b>`
	page := b.deliver(s, sampleMessage{From: `"<b>bold</b>"@` + acceptingDomain, To: []string{"maria@" + fullMailboxDomain}, Subject: markup})
	for _, at := range []string{
		page, s.URL(s.firstRunningNode()) + "/messages?q=subject:onerror", s.URL(s.firstRunningNode()) + "/messages?q=%3Cb%3Ebold%3C/b%3E",
		s.URL(s.firstRunningNode()) + "/site/%3Cb%3Ebold%3C%2Fb%3E", s.URL(s.firstRunningNode()) + "/senders?last=hour",
	} {
		b.do(chromedp.Navigate(at))
		b.awaitText("<b>bold</b>")
		bold := b.read(chromedp.Evaluate[int](
			`[...document.querySelectorAll("b, img:not(.brand > img)")].filter(e => e.tagName === "IMG" || e.textContent === "bold").length`))
		title := b.read(chromedp.Title())
		if bold > 0 || title == "broken" {
			t.Errorf("%s: untrusted markup was rendered (%d elements, title %q)", at, bold, title)
		}
	}
}

func TestQueueActionsInWebUI(t *testing.T) {
	b, s := browse(t), stage(t)
	b.logIn(s)
	b.checkMessageActions(s)
	b.checkBulkRemoval(s)
	b.checkSuspensions(s)
}

// checkMessageActions retries, holds, releases, edits, reroutes and bounces one message.
func (b *browser) checkMessageActions(s *webDemo) {
	page := b.deliver(s, sampleMessage{From: "acts@" + acceptingDomain, To: []string{"maria@" + fullMailboxDomain}, Subject: "Offer"})
	b.do(chromedp.Navigate(page))
	b.click(`form[action="/act/retry"] button`)
	b.awaitText("Retried")
	action := func(name, reason string, more ...chromedp.Action[chromedp.Void]) {
		b.t.Helper()
		b.do(chromedp.Navigate(page))
		// A live update can replace the link between a query and a click.
		form := b.read(chromedp.Evaluate[string](`document.querySelector('a[href^="/act/` + name + `"]').href`))
		b.do(chromedp.Navigate(form), chromedp.WaitVisible(chromedp.CSS("form.panel")))
		b.do(more...)
		if reason != "" {
			b.do(chromedp.SendKeys(chromedp.CSS("#why"), reason))
		}
		b.do(follow("form.panel button"), chromedp.WaitNotPresent(chromedp.CSS("form.panel")), chromedp.Navigate(page)) // a slow action shows a progress page first
	}
	action("hold", "wrong price, ask sales")
	b.awaitText("Held by root")
	b.awaitText("wrong price, ask sales")
	action("release", "")
	b.awaitText("Released")
	action("edit", "a new address", chromedp.SetValue(chromedp.CSS("#recipients"), "marie@campus.example\nann@partner.example"))
	b.awaitText("substituted for")
	action("reroute", "the other way", chromedp.SendKeys(chromedp.CSS("#hosts"), "127.0.0.1:1"))
	b.awaitText("Rerouted")
	action("bounce", "closed until January")
	b.awaitText("Bounced by root")
}

// checkBulkRemoval removes the results of a search.
func (b *browser) checkBulkRemoval(s *webDemo) {
	const others = "many@" + acceptingDomain
	for range 3 {
		b.deliver(s, sampleMessage{From: others, To: []string{"maria@" + fullMailboxDomain}, Subject: "Many"})
	}
	b.do(chromedp.Navigate(s.URL(s.firstRunningNode()) + "/messages?q=from:" + others))
	b.awaitText("3 messages")
	b.click(`a[href^="/act?"]`)
	b.click(`a[href^="/act/remove"]`)
	b.awaitText("Remove 3 messages?")
	// A message that arrives after the count is not affected.
	b.send(s, sampleMessage{From: others, To: []string{"maria@" + fullMailboxDomain}, Subject: "Later"})
	b.do(chromedp.SendKeys(chromedp.CSS("#why"), "a test"), follow("form.panel button"))
	b.awaitText("Removed: 3 messages")
	b.do(chromedp.Navigate(s.URL(s.firstRunningNode()) + "/messages?q=from:" + others + "+is:open"))
	b.awaitText("Later")
}

// sendUntilSuspended returns the page of the first copy of a message that a new suspension stops. Delivery learns of a
// suspension slightly later than the web UI.
func (b *browser) sendUntilSuspended(s *webDemo, l sampleMessage) string {
	b.t.Helper()
	page := b.deliver(s, l)
	testenv.Retry(b.t, browserTimeout, 100*time.Millisecond, func() error {
		b.do(chromedp.Navigate(page))
		if b.hasText("delivery is suspended") {
			return nil
		}
		if b.hasText("Delivered to ") {
			page = b.deliver(s, l)
		}
		return fmt.Errorf("no mail from %s to %s is suspended", l.From, l.To)
	})
	return page
}

// checkSuspensions suspends and resumes destinations and a sender.
func (b *browser) checkSuspensions(s *webDemo) {
	site := s.URL(s.firstRunningNode()) + "/site/" + unreachableDomain
	b.do(chromedp.Navigate(site), follow(`a[href$="/suspend"]`), chromedp.SendKeys(chromedp.CSS("#why"), "they move"), follow("form.panel button"))
	b.awaitText("is suspended")
	b.do(follow(`a[href$="/resume"]`), follow("form.panel button"))
	b.awaitText("is not suspended or rerouted")

	// Mail that arrives during a suspension is also suspended.
	for _, x := range []struct {
		at, mail string
		to       sampleMessage
	}{
		{"/site/" + slowDomain, "mail to " + slowDomain, sampleMessage{From: "acts@" + acceptingDomain, To: []string{"ann@" + slowDomain}, Subject: "Wait"}},
		{
			"/of/sender/junk@" + acceptingDomain,
			"mail from junk@" + acceptingDomain, sampleMessage{From: "junk@" + acceptingDomain, To: []string{"lena@" + acceptingDomain}, Subject: "Wait"},
		},
	} {
		at := s.URL(s.firstRunningNode()) + x.at
		b.do(chromedp.Navigate(at+"/suspend"), chromedp.SendKeys(chromedp.CSS("#why"), "junk"), follow("form.panel button"))
		shown := x.at
		if strings.HasPrefix(x.at, "/of/sender/") { // the sender has sent no mail yet
			b.awaitText("the suspension may have no effect")
			shown = "/sites"
		}
		for _, n := range s.Cluster.Nodes { // any node may deliver it
			if n.IsRunning() {
				b.do(chromedp.Navigate(s.URL(n) + shown))
				b.awaitText("by root since")
			}
		}
		page := b.sendUntilSuspended(s, x.to)
		b.do(chromedp.Navigate(at + "/resume"))
		b.awaitText("Resume " + x.mail + "?")
		b.click("form.panel button")
		b.do(chromedp.WaitNotPresent(chromedp.CSS("form.panel")), chromedp.Navigate(page))
		b.awaitText("Delivered to ")
	}
}

func TestResendAndRerouteInWebUI(t *testing.T) {
	b, s := browse(t), stage(t)
	b.logIn(s)
	page := b.deliver(s, sampleMessage{
		From: "again@" + acceptingDomain, To: []string{"lnea@" + rejectingDomain, "tom@" + acceptingDomain}, Subject: "Once more",
	})
	b.do(chromedp.Navigate(page))
	b.awaitText("It can be resent until")
	fill := func() {
		b.do(chromedp.SetValue(chromedp.CSS("#recipients"), "lena@"+rejectingDomain),
			chromedp.SendKeys(chromedp.CSS("#why"), "a typing error"), follow("form.panel button"))
	}
	b.do(follow(`a[href$="/resend"]`))
	to := b.read(chromedp.Value(chromedp.CSS("#recipients")))
	seen := b.read(chromedp.Value(chromedp.CSS("[name=seen]")))
	if to != "lnea@"+rejectingDomain {
		t.Errorf("the resend form suggests %q, want the failed recipient", to)
	}
	fill()
	b.awaitText("resent by root")
	b.awaitText("Delivered to lena@")
	b.do(chromedp.Navigate(page+"/resend"), chromedp.SetValue(chromedp.CSS("[name=seen]"), seen)) // resubmit the earlier form
	fill()
	b.awaitText("has already been resent")

	site := s.URL(s.firstRunningNode()) + "/site/new.example"
	for _, x := range []struct{ hosts, want string }{{"mx.new.example", "Rerouted to mx.new.example by root"}, {"", "is not suspended or rerouted"}} {
		b.do(chromedp.Navigate(site), follow(`a[href$="/reroute"]`), chromedp.WaitVisible(chromedp.CSS("#hosts")),
			chromedp.Evaluate[chromedp.Void](fmt.Sprintf("document.getElementById('hosts').value = %q", x.hosts)),
			chromedp.SendKeys(chromedp.CSS("#why"), "they move"), follow("form.panel button"))
		b.awaitText(x.want)
	}
	b.do(chromedp.Navigate(s.URL(s.firstRunningNode()) + "/audit?class=admin,mail"))
	for _, action := range []string{"Resent " + path.Base(page), "Rerouted mail to new.example", "Restored normal routing for new.example"} {
		b.awaitText(action)
	}
}

// The page reports that its node has died and continues on another node, where the session is still valid.
func TestANodeDiesWhileAPageIsOpen(t *testing.T) {
	b, s := browse(t), stage(t)
	b.logIn(s)
	victim := s.firstRunningNode()
	b.awaitText(sceneVerdict)
	b.awaitOtherNodes()
	victim.Kill()
	t.Cleanup(func() {
		if err := victim.Start(); err != nil {
			t.Error(err)
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), browserTimeout)
		defer cancel()
		if err := victim.WaitReady(ctx); err != nil {
			t.Error(err)
		}
	})
	b.awaitText(victim.Name + " is not responding")
	b.awaitText("Node " + victim.Name + " is gone")
	b.awaitText(sceneVerdict)
}

// An administrator's certificate logs in without a session. A client without a certificate gets the login
// page.
func TestAdminCertificateLogsIn(t *testing.T) {
	stage(t) // builds the binary
	dir := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 2*browserTimeout)
	defer cancel()
	var at string
	one, err := harness.StartTrial(ctx, harness.TrialOptions{Binary: shared.binary, Dir: dir, Nodes: 1, Edit: func(_ string, config []byte) []byte {
		at = webAddress(smtpAddress(config))
		return append(config, []byte("view: {listen: \""+at+"\"}\n")...)
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer one.Close()
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "admin", "admin.pem"), filepath.Join(dir, "admin", "admin.key"))
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		shows []tls.Certificate
		want  string
	}{{[]tls.Certificate{pair}, "<bdi>admin</bdi> (admin)"}, {nil, "Password login is not configured."}} {
		// The listener's certificate is signed by a separate CA, which a browser would have to trust.
		client := &http.Client{
			Transport: &http.Transport{TLSClientConfig: &tls.Config{Certificates: x.shows, InsecureSkipVerify: true}, ForceAttemptHTTP2: true},
		}
		r, err := client.Get("https://" + at + "/")
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(r.Body)
		if err != nil || !strings.Contains(string(text), x.want) || r.ProtoMajor != 2 {
			t.Errorf("GET with %d certificates = %s, %v; want HTTP/2 and %q in %s", len(x.shows), r.Proto, err, x.want, text)
		}
		_ = r.Body.Close()
		client.CloseIdleConnections()
	}
}
