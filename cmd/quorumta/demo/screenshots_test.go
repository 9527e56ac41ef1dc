package demo

import (
	"bytes"
	"flag"
	"fmt"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

var updateScreenshots = flag.Bool("screenshots", false, "write the screenshots of the web UI to docs/images")

const (
	// screenshotWidth is the width of the browser window in pixels.
	screenshotWidth = desktopWidth
	// chartSpan is the time that the overview's chart covers.
	chartSpan = 15 * time.Minute
	// deferredUser begins the addresses that a next hop of startDeferringHop defers.
	deferredUser = "deferred"
)

// TestScreenshots captures the pages that the README and the manual show. To update the images:
//
//	go test ./cmd/quorumta/demo -run TestScreenshots -screenshots -timeout 30m
func TestScreenshots(t *testing.T) {
	dir := t.TempDir()
	if *updateScreenshots {
		dir = "../../../docs/images"
	}
	b, s := browse(t), stage(t)
	b.do(chromedp.EmulateViewport(screenshotWidth, 600), colorScheme("light"))
	b.logIn(s)
	const sender = "accounts@" + acceptingDomain // the background traffic does not use this address
	b.send(s, sampleMessage{
		From: sender, To: []string{"maria@" + fullMailboxDomain, "lena@" + acceptingDomain, "tom@" + acceptingDomain}, Subject: "Invoice 2218",
	})
	b.reloadUntil(s.URL(s.firstRunningNode())+"/messages?q=from:"+sender, "Mailbox is full")
	b.click(".mail a")
	b.awaitText("Delivered to 2 other recipients")
	b.awaitText("Route for")
	b.screenshot(filepath.Join(dir, "web-message.png"))

	b.reloadUntil(s.URL(s.firstRunningNode())+"/", "is refusing connections", fullMailboxDomain)
}

// TestScreenshotsOfTheOverview checks and captures the overview on a normal day, and while a next hop accepts no mail.
// With -screenshots, it first relays mail for a quarter of an hour.
func TestScreenshotsOfTheOverview(t *testing.T) {
	t.Parallel()
	hop := startNextHop(t)
	routers := []string{routeTo("customers", hop.address, "")}
	if *updateScreenshots {
		routers = append(routers,
			routeTo("campus", startDeferringHop(t, "452 4.2.2 Mailbox is full"), ""),
			routeTo("partner", startDeferringHop(t, "451 4.7.1 Greylisted, try again later"), ""))
	}
	o := operate(t, t.TempDir(), 3, withRouters("", routers...))
	o.do(colorScheme("light"))
	send := func() {
		for i := range 18 {
			o.mail(sender, fmt.Sprint("user", i, "@customers.example"))
		}
	}
	capture := func(name string) {
		if *updateScreenshots {
			o.screenshot("../../../docs/images/" + name)
		}
	}
	if *updateScreenshots {
		o.relayThroughFailover(chartSpan)
	} else {
		send()
	}
	o.awaitCommand("cluster status", []string{"Mail is flowing."})
	o.await("the overview", o.text, []string{"Mail is flowing."})
	capture("web-overview.png")
	if *updateScreenshots {
		cropImage(t, "../../../docs/images/web-overview.png", "../../../docs/images/web-overview-top.png", overviewTopPixels)
	}

	hop.setRcptReply("451 4.3.0 Our database is down")
	send()
	if *updateScreenshots { // enough to show in the charts
		o.sendTraffic(time.Minute)
	}
	verdict := []string{"Mail is being accepted, but not delivered to " + hop.address}
	o.awaitCommand("cluster status", verdict, "Mail is flowing")
	o.await("the overview", o.text, verdict, "Mail is flowing")
	testenv.WaitFor(t, browserTimeout, "the live chart shows deferred mail", func() bool {
		bars := o.read(chromedp.Evaluate[string](`document.querySelector("svg.deferred path").getAttribute("d") ?? ""`))
		return bars != ""
	})
	capture("web-outage.png")
}

// overviewTopPixels is the height of the overview down to the end of its queue, which the README shows.
const overviewTopPixels = 848

// cropImage writes the top of a screenshot to another file.
func cropImage(t *testing.T, from, to string, heightPixels int) {
	t.Helper()
	file, err := os.ReadFile(from)
	if err != nil {
		t.Fatal(err)
	}
	page, err := png.Decode(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	top := image.NewRGBA(image.Rect(0, 0, page.Bounds().Dx(), heightPixels))
	draw.Draw(top, top.Bounds(), page, image.Point{}, draw.Src)
	writeImage(t, to, top)
}

// startDeferringHop starts a server that gives the reply to some recipients, and returns its address.
func startDeferringHop(t *testing.T, reply string) string {
	server := &smtptest.NextHop{OnRcpt: func(_ smtptest.Message, to string) error {
		if strings.HasPrefix(to, deferredUser) {
			return smtptest.ReplyError(reply)
		}
		return nil
	}}
	return server.Start(t)
}

// relayThroughFailover sends mail for the given time. Meanwhile it kills a node and starts it again.
func (o *operator) relayThroughFailover(duration time.Duration) {
	o.t.Helper()
	o.do(chromedp.Navigate("about:blank")) // drawing the live charts would take more CPU time than the mail
	victim := o.stage.Cluster.Nodes[2]
	o.sendTraffic(duration * 6 / 10)
	victim.Kill()
	o.sendTraffic(duration / 10)
	o.must(victim.Start())
	o.sendTraffic(duration * 3 / 10)
	o.awaitPage("/", []string{"Leader changes", "campus.example", "partner.example"})
}

// sendTraffic sends a few messages a second, at a rate that rises and falls. It uses all running nodes, so that every
// shard gets mail. About 4% of the messages have a recipient who is deferred.
func (o *operator) sendTraffic(duration time.Duration) {
	o.t.Helper()
	domains := []string{"customers.example", "customers.example", "campus.example", "partner.example"}
	for end := time.Now().Add(duration); time.Now().Before(end); {
		domain := domains[rand.IntN(len(domains))]
		var to []string
		for i := range 1 + rand.IntN(3) {
			to = append(to, fmt.Sprint("user", i, "@", domain))
		}
		if domain != domains[0] && rand.IntN(12) == 0 {
			to = append(to, fmt.Sprint(deferredUser, rand.IntN(10), "@", domain))
		}
		testenv.Retry(o.t, browserTimeout, 10*time.Millisecond, func() error {
			node := o.stage.Cluster.Nodes[rand.IntN(len(o.stage.Cluster.Nodes))]
			return sendSample(o.t.Context(), node.SMTP, sampleMessage{From: sender, To: to, Subject: "Test"})
		})
		perSecond := 4 + 1.5*math.Sin(float64(time.Now().Unix())/70)
		time.Sleep(time.Duration(float64(time.Second) / perSecond))
	}
}

// reloadUntil loads a page repeatedly until it contains all of the texts.
func (b *browser) reloadUntil(url string, texts ...string) {
	b.t.Helper()
	testenv.Retry(b.t, 2*browserTimeout, time.Second, func() error {
		b.do(chromedp.Navigate(url))
		for _, text := range texts {
			if !b.hasText(text) {
				return fmt.Errorf("%s does not contain %q", url, text)
			}
		}
		return nil
	})
}

// screenshot writes the whole page to a PNG file.
func (b *browser) screenshot(path string) {
	b.t.Helper()
	b.do(chromedp.Evaluate[chromedp.Void]("document.activeElement.blur()"))
	captured := b.read(chromedp.FullScreenshot(100))
	page, err := png.Decode(bytes.NewReader(captured))
	if err != nil {
		b.t.Fatal(err)
	}
	writeImage(b.t, path, page)
}

// writeImage writes a small PNG file.
func writeImage(t testing.TB, path string, page image.Image) {
	t.Helper()
	var out bytes.Buffer
	if err := (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, reduceColors(page)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, out.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// reduceColors returns the image in its 256 most frequent colors, which makes the file much smaller.
func reduceColors(img image.Image) *image.Paletted {
	bounds, counts := img.Bounds(), map[color.Color]int{}
	for y := bounds.Min.Y; y < bounds.Max.Y; y++ {
		for x := bounds.Min.X; x < bounds.Max.X; x++ {
			counts[img.At(x, y)]++
		}
	}
	colors := slices.SortedFunc(maps.Keys(counts), func(a, b color.Color) int { return counts[b] - counts[a] })
	reduced := image.NewPaletted(bounds, colors[:min(len(colors), 256)])
	draw.Draw(reduced, bounds, img, bounds.Min, draw.Src)
	return reduced
}
