package report

import (
	"fmt"
	"html"
	"io"
	"strings"
)

// The canvas size and margins, in pixels. The margins hold the title (top), the labels (left and bottom) and
// the legend (right).
const (
	chartWidth, chartHeight = 860, 420
	marginLeft, marginRight = 80, 210
	marginTop, marginBottom = 50, 64
	frameWidth              = chartWidth - marginLeft - marginRight
	frameHeight             = chartHeight - marginTop - marginBottom
)

// seriesColors are distinguishable with color blindness and in print.
var seriesColors = []string{"#0072b2", "#d55e00", "#009e73", "#cc79a7", "#e69f00", "#56b4e9", "#000000", "#8c564b", "#7f7f7f"}

// seriesColor returns the color of series i.
func seriesColor(i int) string { return seriesColors[i%len(seriesColors)] }

// canvas accumulates an SVG document.
type canvas struct{ b strings.Builder }

// newCanvas starts a chart with its title, axis labels and frame.
func newCanvas(title, xLabel, yLabel string) *canvas {
	p := &canvas{}
	p.add(`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12">`, chartWidth, chartHeight, chartWidth, chartHeight)
	p.add(`<rect width="%d" height="%d" fill="#ffffff"/>`, chartWidth, chartHeight)
	p.text(marginLeft, 28, "start", "#111111", `font-size="15" font-weight="bold"`, title)
	p.text(marginLeft+frameWidth/2, chartHeight-14, "middle", "#333333", "", xLabel)
	p.add(`<g transform="translate(20 %d) rotate(-90)">`, marginTop+frameHeight/2)
	p.text(0, 0, "middle", "#333333", "", yLabel)
	p.add(`</g>`)
	p.add(`<rect x="%d" y="%d" width="%d" height="%d" fill="#fafafa" stroke="#999999"/>`, marginLeft, marginTop, frameWidth, frameHeight)
	return p
}

// add appends one formatted line of SVG.
func (c *canvas) add(format string, args ...any) {
	fmt.Fprintf(&c.b, format, args...)
	c.b.WriteByte('\n')
}

// text draws text at (x, y). more holds extra SVG attributes.
func (c *canvas) text(x, y float64, anchor, fill, attributes, text string) {
	c.add(`<text x="%.1f" y="%.1f" text-anchor="%s" fill="%s" %s>%s</text>`, x, y, anchor, fill, attributes, html.EscapeString(text))
}

// grid draws a labeled horizontal line for each tick of y.
func (c *canvas) grid(y axis) {
	for _, t := range y.ticks() {
		at := marginTop + frameHeight*(1-y.position(t))
		c.add(`<line x1="%d" y1="%.1f" x2="%d" y2="%.1f" stroke="#dddddd"/>`, marginLeft, at, marginLeft+frameWidth, at)
		c.text(marginLeft-8, at+4, "end", "#333333", "", formatNumber(t))
	}
}

// legend draws the series names to the right of the frame.
func (c *canvas) legend(names []string) {
	for i, name := range names {
		y := float64(marginTop + 10 + 20*i)
		c.add(`<rect x="%d" y="%.1f" width="14" height="10" fill="%s"/>`, marginLeft+frameWidth+16, y-9, seriesColor(i))
		c.text(marginLeft+frameWidth+36, y, "start", "#111111", "", name)
	}
}

// writeTo completes the document and writes it to w.
func (c *canvas) writeTo(w io.Writer) error {
	c.add(`</svg>`)
	if _, err := io.WriteString(w, c.b.String()); err != nil {
		return fmt.Errorf("write the plot: %w", err)
	}
	return nil
}
