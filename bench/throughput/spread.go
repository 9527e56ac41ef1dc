package throughput

import (
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

// Results of compareSpeeds.
const (
	speedFaster = "faster"
	speedSlower = "slower"
	speedAlike  = "no significant difference"
)

const (
	// minRounds is the number of rounds needed on each side. For identical programs, three rounds of one beat
	// three of the other by chance 5% of the time.
	minRounds = 3
	// minGap is the factor by which one side must beat the other.
	minGap = 1.02
)

// compareSpeeds compares the per-round speeds of two runs. One is faster if its worst round beats the other's best by
// minGap. It returns "" if either has no rounds.
func compareSpeeds(now, before []float64) string {
	switch {
	case len(now) == 0 || len(before) == 0:
		return ""
	case len(now) < minRounds || len(before) < minRounds:
		return "too few rounds"
	case slices.Min(now) > minGap*slices.Max(before):
		return speedFaster
	case slices.Min(before) > minGap*slices.Max(now):
		return speedSlower
	}
	return speedAlike
}

// speed returns the relay rate or, if the offered rate is fixed, messages per CPU second.
func (r Result) speed() float64 {
	if r.Workload.Rate > 0 && r.CPU() > 0 {
		return 1000 / r.CPU()
	}
	return r.RelayRate
}

// Speeds returns a subject's speed in a workload for each round. If base is set, each is divided by base's speed
// in the same round, which makes runs on different machines comparable.
func Speeds(all []Result, c Workload, subject, base string) (speeds []float64) {
	for _, r := range all {
		if r.Subject != subject || !r.Workload.equalExceptRate(c) {
			continue
		}
		if base == "" {
			speeds = append(speeds, r.speed())
			continue
		}
		i := slices.IndexFunc(all, func(b Result) bool { return b.Subject == base && b.Workload.equalExceptRate(c) && b.Round == r.Round })
		if i >= 0 && all[i].speed() > 0 {
			speeds = append(speeds, r.speed()/all[i].speed())
		}
	}
	return speeds
}

// equalExceptRate reports whether two workloads are equal apart from their rate, which may differ between rounds.
func (c Workload) equalExceptRate(other Workload) bool {
	c.Rate = other.Rate
	return c == other
}

// Comparison selects what one subject is compared with.
type Comparison struct {
	// Subject is compared with each of Bases, and judged against Older from the same run, if set.
	Subject string
	Bases   []string
	Older   string
	// Earlier holds the results of an earlier run. Subject is judged against them by its ratio to the first base.
	Earlier []Result
}

// Print writes one line per workload, with the median and range over the rounds.
func (s Comparison) Print(w io.Writer, all []Result) error {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintf(t, "cell\t%s, relayed/s", s.Subject)
	for _, b := range s.Bases {
		fmt.Fprintf(t, "\t× %s", b)
	}
	if s.Older != "" {
		fmt.Fprintf(t, "\t× %s\tverdict", s.Older)
	}
	if len(s.Earlier) > 0 {
		fmt.Fprintf(t, "\tearlier run, × %s\tverdict", s.Bases[0])
	}
	fmt.Fprintln(t)
	for _, m := range Medians(all) {
		if m.Subject != s.Subject {
			continue
		}
		of := func(base string) []float64 { return Speeds(all, m.Workload, s.Subject, base) }
		unit := ""
		if m.Workload.Rate > 0 {
			unit = " per CPU second"
		}
		fmt.Fprintf(t, "%s\t%s%s", m.Workload, formatSpread("%.0f", of("")), unit)
		for _, b := range s.Bases {
			fmt.Fprintf(t, "\t%s", formatSpread("%.2f", of(b)))
		}
		if s.Older != "" {
			fmt.Fprintf(t, "\t%s\t%s", formatSpread("%.2f", of(s.Older)), compareSpeeds(of(""), Speeds(all, m.Workload, s.Older, "")))
		}
		if len(s.Earlier) > 0 {
			earlier := Speeds(s.Earlier, m.Workload, s.Subject, s.Bases[0])
			fmt.Fprintf(t, "\t%s\t%s", formatSpread("%.2f", earlier), compareSpeeds(of(s.Bases[0]), earlier))
		}
		fmt.Fprintln(t)
	}
	return t.Flush()
}

// formatSpread formats the median, minimum and maximum of v.
func formatSpread(format string, v []float64) string {
	if len(v) == 0 {
		return "-"
	}
	return fmt.Sprintf(format+" ("+format+" to "+format+")", median(v), slices.Min(v), slices.Max(v))
}
