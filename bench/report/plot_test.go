package report

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"math"
	"strings"
	"testing"
)

// wellFormed checks that text is valid XML without NaN or infinite coordinates.
func wellFormed(t *testing.T, text string) {
	t.Helper()
	d := xml.NewDecoder(strings.NewReader(text))
	for {
		_, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatalf("invalid XML: %v in\n%s", err, text)
		}
	}
	if strings.Contains(text, "NaN") || strings.Contains(text, "Inf") {
		t.Errorf("NaN or infinite coordinate in\n%s", text)
	}
}

func TestLines(t *testing.T) {
	for _, l := range []LineChart{
		{Title: "rate & <latency>", Series: []Series{{Name: "a", Points: []Point{{0, 3}, {1, 700}, {2, 0}}, Dots: true}},
			Marks: []Mark{{1, "kill"}}},
		{LogX: true, LogY: true, Series: []Series{{Name: "b", Points: []Point{{1e3, 0}, {1e6, 12}, {1e7, 1e4}}}}},
		{LogY: true, Series: []Series{{Name: "one", Points: []Point{{5, 10}}}}},
		{Title: "nothing"},
	} {
		var b bytes.Buffer
		if err := l.WriteSVG(&b); err != nil {
			t.Fatal(err)
		}
		wellFormed(t, b.String())
		for _, s := range l.Series {
			if !strings.Contains(b.String(), ">"+s.Name+"<") {
				t.Errorf("no legend for %s", s.Name)
			}
		}
	}
}

func TestBars(t *testing.T) {
	b := BarChart{Title: "t", Groups: []string{"1 KB", "10 KB"}, Names: []string{"x", "y"}, Values: [][]float64{{1, -1}, {5, 1200}}}
	var out bytes.Buffer
	if err := b.WriteSVG(&out); err != nil {
		t.Fatal(err)
	}
	wellFormed(t, out.String())
	if n := strings.Count(out.String(), "<rect"); n != 2+3+2 { // background and frame, bars, legend
		t.Errorf("got %d rectangles, want 7", n)
	}
}

func TestAxis(t *testing.T) {
	for _, c := range []struct {
		values []float64
		log    bool
		from   float64
		to     float64
		ticks  int
	}{
		{[]float64{3, 870}, false, 0, 1000, 6},
		{[]float64{0.2, 41}, false, 0, 50, 6},
		{[]float64{3, 870}, true, 1, 1000, 4},
		{[]float64{1000}, true, 1000, 10000, 2},
	} {
		a := newAxis(c.values, c.log)
		if a.from != c.from || math.Abs(a.to-c.to) > 1e-9 || len(a.ticks()) != c.ticks {
			t.Errorf("newAxis(%v) = %+v with ticks %v, want %g to %g with %d ticks", c.values, a, a.ticks(), c.from, c.to, c.ticks)
		}
	}
}
