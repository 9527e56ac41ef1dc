package demo

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"golang.org/x/crypto/bcrypt"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/queue/totals"
)

// startTeamNode starts a node that has delivered mail of the applications shop and billing, and returns the URL of its
// web UI. The user lena sees all mail, and max only that of shop. Their password is "secret".
func startTeamNode(t *testing.T) string {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	binary, err := testenv.FindOrBuildBinary(t.TempDir())
	check(err)
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	check(err)
	people := filepath.Join(t.TempDir(), "people")
	check(os.WriteFile(people, fmt.Appendf(nil, "lena:%s\nmax:%[1]s\n", hash), 0o600))
	var at string
	one, err := harness.StartTrial(t.Context(), harness.TrialOptions{Binary: binary, Dir: t.TempDir(), Nodes: 1, Edit: func(_ string, config []byte) []byte {
		at = webAddress(smtpAddress(config))
		rules := "\n  rcpt:\n    - {name: shop, if: sender.local == \"shop\", application: shop}\n    - {name: billing, application: billing}\n#"
		return fmt.Appendf(nil, "%s\nweb: {listen: %q, tls: \"off\", passwords: %q, roles: {viewer: [lena]}, teams: [{applications: [shop], viewer: [max]}]}\n",
			strings.Replace(string(config), "\n  rcpt:", rules, 1), at, people)
	}})
	check(err)
	t.Cleanup(func() { one.Close() })
	n := one.Cluster.Nodes[0]
	ctx, cancel := context.WithTimeout(t.Context(), browserTimeout)
	defer cancel()
	awaitDelivered := func(count int64) {
		for {
			var report api.MonthlyReport
			check(n.Query(ctx, &report, "report"))
			if len(report.Missing) == 0 && report.Total.Delivered == count {
				return
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	awaitDelivered(0)
	for _, sender := range []string{"shop", "shop", "billing"} {
		check(sendSample(ctx, n.SMTP, sampleMessage{From: sender + "@us.example", To: []string{"ann@x.example", "bob@x.example"}, Subject: "Order"}))
	}
	awaitDelivered(6)
	return "http://" + at
}

// download returns the status, Content-Disposition and body of the URL that a JavaScript expression yields.
func (b *browser) download(expression string) string {
	b.t.Helper()
	return b.read(chromedp.Evaluate[string](`fetch(`+expression+
		`).then(async r => r.status + " " + r.headers.get("Content-Disposition") + " " + await r.text())`,
		chromedp.EvalAwaitPromise))
}

// submittedBy returns a JavaScript expression for the URL to which a button submits its form.
func submittedBy(label string) string {
	return fmt.Sprintf(`(b => b.formAction + "?" + new URLSearchParams(new FormData(b.form, b)))([...document.querySelectorAll("button")].find(b => b.textContent === %q))`, label)
}

func TestReportPage(t *testing.T) {
	testenv.SkipIfShort(t, "starts a node")
	b := browse(t)
	axe := axeSource(t)
	if left := time.Until(totals.MonthOf(time.Now()).AddDate(0, 1, 0)); left < 2*browserTimeout {
		time.Sleep(left) // the page must open on the month of the mail
	}
	base := startTeamNode(t)
	for _, user := range []struct {
		name, chart string
		width       int64
		unlimited   bool
	}{{"lena", "6 recipients, 6 delivered.", 1400, true}, {"max", "4 recipients, 4 delivered.", 380, false}} {
		b.do(chromedp.Navigate(base + "/login"))
		b.checkLayout("the login form", axe)
		b.do(chromedp.EmulateViewport(user.width, 800),
			chromedp.SendKeys(chromedp.CSS("#name"), user.name), chromedp.SendKeys(chromedp.CSS("#password"), "secret"), follow("form.login button"))
		b.useMenu("/report")
		b.awaitText(user.chart)
		if b.read(chromedp.Evaluate[bool](`document.querySelector('nav a[href="/config"], nav a[href="/transcripts"]') !== null`)) {
			t.Errorf("%s: the menu offers a page that a viewer may not open", user.name)
		}
		b.checkLayout(user.name+"’s report", axe)
		csv := b.download(submittedBy("Download CSV"))
		if !strings.Contains(csv, ",shop,2,4,4,0,0,0,") || strings.Contains(csv, "billing") != user.unlimited || b.hasText("billing") != user.unlimited {
			t.Errorf("%s: the page or its CSV has the wrong applications: %s", user.name, csv)
		}
		for _, path := range []string{"/report", "/report.csv"} {
			if got := b.download(`"` + path + `?application=billing"`); strings.HasPrefix(got, "403 ") == user.unlimited {
				t.Errorf("%s: %s of billing has the status %.3s", user.name, path, got)
			}
		}
		if got := b.download(`"/report?application=login:<b>bold</b>"`); strings.Contains(got, "<b>bold") {
			t.Errorf("%s: an application's name was rendered as markup", user.name)
		}
		b.click(`td a[href*="application=shop"]`)
		b.awaitText("All applications")
		if got := b.download(submittedBy("CSV by day")); !strings.Contains(got, "-01,shop,") {
			t.Errorf("%s: the daily CSV lacks the first day: %s", user.name, got)
		}
		month := b.read(chromedp.Evaluate[string](`{ const list = document.querySelector("select"); list.selectedIndex = 13; list.value }`))
		if got := b.download(submittedBy("Download CSV")); !strings.Contains(got, `filename="report-`+month+`-shop.csv"`) {
			t.Errorf("%s: the download is not that of shop for %s: %s", user.name, month, got)
		}
		b.click(`form[action="/report"] button`)
		b.awaitText("No mail was counted in this month.")
		b.awaitText("Mail from shop")
		b.useMenu("/leave")
	}
}
