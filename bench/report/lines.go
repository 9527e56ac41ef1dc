package report

import (
	"fmt"
	"io"
	"strings"
)

// LineChart is a line chart.
type LineChart struct {
	Title, XLabel, YLabel string
	// LogX and LogY make an axis logarithmic. Values of zero or less are then drawn at its start.
	LogX, LogY bool
	Series     []Series
	// Marks are labeled positions on the horizontal axis.
	Marks []Mark
}

// Series is one line of a chart.
type Series struct {
	Name   string
	Points []Point
	// Dots draws each point too.
	Dots bool
}

// Point is a data point, in the units of the axes.
type Point struct{ X, Y float64 }

// Mark is a labeled vertical line.
type Mark struct {
	X    float64
	Text string
}

// WriteSVG writes the chart to w: the axes, a dashed vertical line for each mark, the series and the legend.
func (l LineChart) WriteSVG(w io.Writer) error {
	var xs, ys []float64
	var names []string
	for _, s := range l.Series {
		names = append(names, s.Name)
		for _, p := range s.Points {
			xs = append(xs, p.X)
			ys = append(ys, p.Y)
		}
	}
	x := newAxis(xs, l.LogX)
	y := newAxis(ys, l.LogY)
	p := newCanvas(l.Title, l.XLabel, l.YLabel)
	p.grid(y)
	for _, t := range x.ticks() {
		at := marginLeft + frameWidth*x.position(t)
		p.add(`<line x1="%.1f" y1="%d" x2="%.1f" y2="%d" stroke="#999999"/>`, at, marginTop+frameHeight, at, marginTop+frameHeight+5)
		p.text(at, marginTop+frameHeight+20, "middle", "#333333", "", formatNumber(t))
	}
	for _, m := range l.Marks {
		at := marginLeft + frameWidth*x.position(m.X)
		p.add(`<line x1="%.1f" y1="%d" x2="%.1f" y2="%d" stroke="#c00000" stroke-dasharray="4 3"/>`, at, marginTop, at, marginTop+frameHeight)
		p.text(at+4, marginTop+14, "start", "#c00000", "", m.Text)
	}
	for i, s := range l.Series {
		var path []string
		for _, point := range s.Points {
			px := marginLeft + frameWidth*x.position(point.X)
			py := marginTop + frameHeight*(1-y.position(point.Y))
			path = append(path, fmt.Sprintf("%.1f,%.1f", px, py))
			if s.Dots {
				p.add(`<circle cx="%.1f" cy="%.1f" r="3.5" fill="%s"/>`, px, py, seriesColor(i))
			}
		}
		p.add(`<polyline points="%s" fill="none" stroke="%s" stroke-width="2"/>`, strings.Join(path, " "), seriesColor(i))
	}
	p.legend(names)
	return p.writeTo(w)
}
