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
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"quorumta/cmd/quorumta/demo/scene"
	"quorumta/internal/test/testenv"
)

var updateScreenshots = flag.Bool("screenshots", false, "write the screenshots of the web UI to docs/images")

// screenshotWidth is the width of the browser window in pixels.
const screenshotWidth = 1200

// TestScreenshots captures the pages that the README and the manual show. To update the images:
//
//	go test ./cmd/quorumta/demo -run TestScreenshots -screenshots
func TestScreenshots(t *testing.T) {
	dir := t.TempDir()
	if *updateScreenshots {
		dir = "../../../docs/images"
	}
	b, s := browse(t), stage(t)
	b.do(chromedp.EmulateViewport(screenshotWidth, 600), emulation.SetEmulatedMedia().WithFeatures([]*emulation.MediaFeature{
		{Name: "prefers-color-scheme", Value: "light"},
		{Name: "prefers-reduced-motion", Value: "reduce"}, // otherwise live updates are highlighted
	}))
	b.logIn(s)
	const sender = "accounts@" + scene.Well // the background traffic does not use this address
	b.send(s, scene.Letter{From: sender, To: []string{"maria@" + scene.Full, "lena@" + scene.Well, "tom@" + scene.Well}, Subject: "Invoice 2218"})
	b.reloadUntil(s.URL(s.firstRunningNode())+"/messages?q=from:"+sender, "Mailbox is full")
	b.click(".mail a")
	b.awaitText("Delivered to 2 other recipients")
	b.awaitText("Route for")
	b.screenshot(filepath.Join(dir, "web-message.png"))

	b.reloadUntil(s.URL(s.firstRunningNode())+"/", "is refusing connections", scene.Full, "median latency")
}

// TestScreenshotsOfTheOverview checks and captures the overview on a normal day, and while a next hop accepts no mail.
func TestScreenshotsOfTheOverview(t *testing.T) {
	t.Parallel()
	hop := startNextHop(t)
	o := operate(t, t.TempDir(), 3, withRouters("", routeTo("customers", hop.address, "")))
	o.do(emulation.SetEmulatedMedia().WithFeatures([]*emulation.MediaFeature{
		{Name: "prefers-color-scheme", Value: "light"}, {Name: "prefers-reduced-motion", Value: "reduce"},
	}))
	messages := 18
	pause := time.Duration(0)
	if *updateScreenshots { // enough to fill the chart
		messages = 140
		pause = 250 * time.Millisecond
	}
	send := func() {
		for i := range messages {
			o.mail(sender, fmt.Sprint("user", i, "@customers.example"))
			time.Sleep(time.Duration(1+i%3) * pause)
		}
	}
	capture := func(name string) {
		if *updateScreenshots {
			o.screenshot("../../../docs/images/" + name)
		}
	}
	send()
	o.awaitCommand("cluster status", []string{"Mail is flowing."})
	o.await("the overview", o.text, []string{"Mail is flowing."})
	capture("web-overview.png")

	hop.setRcptReply("451 4.3.0 Our database is down")
	send()
	verdict := []string{"Mail is being accepted, but not delivered to " + hop.address}
	o.awaitCommand("cluster status", verdict, "Mail is flowing")
	o.await("the overview", o.text, verdict, "Mail is flowing")
	testenv.WaitFor(t, browserTimeout, "the live chart shows deferred mail", func() bool {
		var bars string
		o.do(chromedp.Evaluate(`document.querySelector("svg .waits").getAttribute("d")`, &bars))
		return bars != ""
	})
	capture("web-outage.png")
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
	var captured []byte
	b.do(chromedp.Evaluate("document.activeElement.blur()", nil), chromedp.FullScreenshot(&captured, 100))
	page, err := png.Decode(bytes.NewReader(captured))
	if err != nil {
		b.t.Fatal(err)
	}
	var out bytes.Buffer
	if err := (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, reduceColors(page)); err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(path, out.Bytes(), 0o644); err != nil {
		b.t.Fatal(err)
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
