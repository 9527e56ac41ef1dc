package demo

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"quorumta/internal/testenv"
)

// awaitRow opens a page until its table has a row with the given name whose columns have the wanted values.
func (b *browser) awaitRow(page, name string, want map[string]string) {
	b.t.Helper()
	script := fmt.Sprintf(`(() => {
		const rows = [...document.querySelectorAll("table tr")], row = rows.find(r => r.cells[0].textContent.trim() === %q);
		return Object.fromEntries([...row?.cells ?? []].map((c, i) => [rows[0].cells[i].textContent.trim(), c.firstChild.textContent.trim()]));
	})()`, name)
	testenv.Retry(b.t, browserTimeout, 200*time.Millisecond, func() error {
		b.do(chromedp.Navigate(page))
		got := b.read(chromedp.Evaluate[map[string]string](script))
		for column, value := range want {
			if got[column] != value {
				return fmt.Errorf("%s has %v for %s, want %v", page, got, name, want)
			}
		}
		if len(got) == 0 {
			return fmt.Errorf("%s has no row for %s", page, name)
		}
		return nil
	})
}

// Mail that an operator bounces counts as failed on the senders page and in the charts, and its bounces have a row.
func TestFiguresCountAnOperatorsBounces(t *testing.T) {
	b, s := browse(t), stage(t)
	b.logIn(s)
	base := s.URL(s.firstRunningNode())
	sender := strings.ToLower(rand.Text()[:8]) + "@" + acceptingDomain
	for range 3 {
		b.deliver(s, sampleMessage{From: sender, To: []string{"maria@" + fullMailboxDomain}, Subject: "Figures"})
	}
	b.do(chromedp.Navigate(base + "/act/bounce?q=from:" + sender))
	b.awaitText("Bounce 3 messages?")
	b.do(chromedp.SendKeys(chromedp.CSS("#why"), "the mailbox is closed"), follow("form.panel button"))
	b.awaitText("Bounced: 3 messages")

	b.awaitRow(base+"/senders?last=hour&order=failed", sender, map[string]string{"Recipients": "3", "Delivered": "0", "Failed": "3"})
	b.awaitRow(base+"/senders?last=hour", "<> (null sender)", nil)
	b.do(chromedp.Navigate(base + "/charts?of=sender&last=hour&name=" + sender))
	b.awaitText("3 recipients, 0 delivered")
	b.awaitText("3 failed")
	b.do(chromedp.Navigate(base + "/app/shop"))
	b.awaitText("are waiting. They are retried")
}
