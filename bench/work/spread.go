package work

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

// What Judge says.
const (
	Faster = "faster"
	Slower = "slower"
	Alike  = "not to be told apart"
)

const (
	// leastRounds is how many rounds a verdict needs of each side. Of two programs that are alike,
	// three rounds of one lie above three of the other once in twenty times.
	leastRounds = 3
	// leastGap is by how much they have to lie above them.
	leastGap = 1.02
)

// Judge compares the speeds of rounds. One side is faster if its worst round is better than the
// other's best. It is "" where a side has no round.
func Judge(now, before []float64) string {
	switch {
	case len(now) == 0 || len(before) == 0:
		return ""
	case len(now) < leastRounds || len(before) < leastRounds:
		return "too few rounds"
	case slices.Min(now) > leastGap*slices.Max(before):
		return Faster
	case slices.Min(before) > leastGap*slices.Max(now):
		return Slower
	}
	return Alike
}

// speed is the relay rate. Where all are offered the same rate it is messages for a second of
// processor time.
func (r Result) speed() float64 {
	if r.Cell.Rate > 0 && r.CPU() > 0 {
		return 1000 / r.CPU()
	}
	return r.RelayRate
}

// Speeds are those of a subject in a cell, one for each round. With a base each is divided by the
// base's in the same round, so that runs on different machines can be compared.
func Speeds(all []Result, c Cell, subject, base string) (speeds []float64) {
	for _, r := range all {
		if r.Subject != subject || !r.Cell.same(c) {
			continue
		}
		if base == "" {
			speeds = append(speeds, r.speed())
			continue
		}
		i := slices.IndexFunc(all, func(b Result) bool { return b.Subject == base && b.Cell.same(c) && b.Round == r.Round })
		if i >= 0 && all[i].speed() > 0 {
			speeds = append(speeds, r.speed()/all[i].speed())
		}
	}
	return speeds
}

// same reports whether two cells differ in their rate at most, which may be found anew in each round.
func (c Cell) same(other Cell) bool {
	c.Rate = other.Rate
	return c == other
}

// Standing is what one subject is compared with.
type Standing struct {
	// Subject is compared with each of Bases, and judged beside Older, in the same run; "" is none.
	Subject string
	Bases   []string
	Older   string
	// Kept are the results of another run. It is judged beside them by its ratio to the first base.
	Kept []Result
}

// Print writes a line for each cell: medians of the rounds, with the lowest and the highest.
func (s Standing) Print(w io.Writer, all []Result) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintf(t, "cell\t%s, relayed/s", s.Subject)
	for _, b := range s.Bases {
		fmt.Fprintf(t, "\t× %s", b)
	}
	if s.Older != "" {
		fmt.Fprintf(t, "\t× %s\tbeside it", s.Older)
	}
	if len(s.Kept) > 0 {
		fmt.Fprintf(t, "\tkept, × %s\tbeside it", s.Bases[0])
	}
	fmt.Fprintln(t)
	for _, m := range Medians(all) {
		if m.Subject != s.Subject {
			continue
		}
		of := func(base string) []float64 { return Speeds(all, m.Cell, s.Subject, base) }
		unit := ""
		if m.Cell.Rate > 0 {
			unit = " for a second of CPU"
		}
		fmt.Fprintf(t, "%s\t%s%s", m.Cell, spread("%.0f", of("")), unit)
		for _, b := range s.Bases {
			fmt.Fprintf(t, "\t%s", spread("%.2f", of(b)))
		}
		if s.Older != "" {
			fmt.Fprintf(t, "\t%s\t%s", spread("%.2f", of(s.Older)), Judge(of(""), Speeds(all, m.Cell, s.Older, "")))
		}
		if len(s.Kept) > 0 {
			kept := Speeds(s.Kept, m.Cell, s.Subject, s.Bases[0])
			fmt.Fprintf(t, "\t%s\t%s", spread("%.2f", kept), Judge(of(s.Bases[0]), kept))
		}
		fmt.Fprintln(t)
	}
	return t.Flush()
}

// spread writes the median, the lowest and the highest.
func spread(format string, v []float64) string {
	if len(v) == 0 {
		return "-"
	}
	return fmt.Sprintf(format+" ("+format+" to "+format+")", median(v), slices.Min(v), slices.Max(v))
}
