package report

import "io"

// BarChart is a grouped bar chart.
type BarChart struct {
	Title, YLabel string
	LogY          bool
	// Groups labels the groups, and Names the bars in each. Values is indexed by group, then name. A negative
	// value means "not measured" and is not drawn.
	Groups, Names []string
	Values        [][]float64
}

// WriteSVG renders the chart. A negative value has no bar.
func (b BarChart) WriteSVG(w io.Writer) error {
	var values []float64
	for _, group := range b.Values {
		values = append(values, group...)
	}
	y := newAxis(values, b.LogY)
	p := newCanvas(b.Title, "", b.YLabel)
	p.grid(y)
	groupWidth := float64(frameWidth) / float64(max(1, len(b.Groups)))
	// The bars fill 85% of a group's width, with equal margins on both sides.
	barWidth := groupWidth * 0.85 / float64(max(1, len(b.Names)))
	for g, name := range b.Groups {
		start := marginLeft + groupWidth*(float64(g)+0.075)
		p.text(start+groupWidth*0.425, marginTop+frameHeight+20, "middle", "#333333", "", name)
		for i, v := range b.Values[g] {
			if v < 0 {
				continue
			}
			height := frameHeight * y.position(v)
			left := start + barWidth*float64(i)
			p.add(`<rect x="%.1f" y="%.1f" width="%.1f" height="%.1f" fill="%s"/>`, left, marginTop+frameHeight-height, barWidth*0.92, height, seriesColor(i))
			// Narrower bars have no room for a label.
			if barWidth > 26 {
				p.text(left+barWidth*0.46, marginTop+frameHeight-height-4, "middle", "#333333", `font-size="10"`, formatBarValue(v))
			}
		}
	}
	p.legend(b.Names)
	return p.writeTo(w)
}

// formatBarValue rounds and formats the label above a bar.
func formatBarValue(v float64) string {
	if v >= 100 {
		return formatNumber(float64(int(v + 0.5)))
	}
	return formatNumber(float64(int(v*100+0.5)) / 100)
}
