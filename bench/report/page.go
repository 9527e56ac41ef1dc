package report

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"quorumta/bench/harness"
)

const (
	openingMarker = "<!-- measured:"
	closingMarker = "<!-- end -->"
)

// generatedTextPattern matches generated text with its markers. It captures the name, and the line break that distinguishes a
// block from text within a sentence.
var generatedTextPattern = regexp.MustCompile(`(?s)` + openingMarker + ` ([\w-]+) -->(\n?).*?` + closingMarker)

// Render returns a Markdown page with all of its generated text replaced.
func (r *Reports) Render(page string) (string, error) {
	if len(generatedTextPattern.FindAllString(page, -1)) != strings.Count(page, openingMarker) {
		return "", fmt.Errorf("a marker is malformed or lacks its %s", closingMarker)
	}
	if err := errors.Join(r.checkWorkloads(), r.availability.check(), r.habits.check()); err != nil {
		return "", err
	}
	texts := r.texts()
	var errs []error
	page = generatedTextPattern.ReplaceAllStringFunc(page, func(old string) string {
		match := generatedTextPattern.FindStringSubmatch(old)
		name := match[1]
		text, ok := texts[name]
		if !ok {
			errs = append(errs, fmt.Errorf("no generated text is named %q", name))
		}
		if match[2] != "" {
			text = "\n\n" + text + "\n\n"
		}
		return openingMarker + " " + name + " -->" + text + closingMarker
	})
	return page, errors.Join(errs...)
}

// texts returns all generated texts by name.
func (r *Reports) texts() map[string]string {
	return map[string]string{
		"throughput-headline": r.throughputHeadline(),
		"overview":            r.overview(),
		"overview-refusals":   r.availability.overviewRefusals(),
		"overview-rates":      r.overviewRates(),
		"availability":        r.availability.section(),
		"chart":               r.chart(),
		"cpu-plain":           r.cpuPerNode(plainRelay),
		"cpu-checked":         r.cpuPerNode(allChecks),
		"capacity":            r.capacityTable(),
		"throughput":          r.throughput.section(),
		"disks":               r.disks.section(),
		"habits":              r.habits.section(),
		"faults":              r.faultsSection(),
		"fault-times":         r.faultTable(),
		"failover":            r.failoverSection(),
		"one-node":            r.oneNodeTable(),
		"history":             r.history.section(),
		"history-bytes":       r.history.perMessage(r.history.HistoryBytes + r.history.IndexBytes),
	}
}

// section reports the size of the history and of its index.
func (h HistorySize) section() string {
	return joinParagraphs(describeRuns(h.Provenance), fmt.Sprintf("With %s messages, each takes %s of history and %s of search index.",
		formatInteger(h.Messages), h.perMessage(h.HistoryBytes), h.perMessage(h.IndexBytes)))
}

// perMessage formats one message's share of a size.
func (h HistorySize) perMessage(bytes int64) string {
	return formatInteger(float64(bytes)/float64(h.Messages)) + " bytes"
}

// describeRuns states the dates, binaries, machines and commands of runs.
func describeRuns(runs ...harness.Provenance) string {
	var dates, binaries, machines, commands []string
	for _, run := range runs {
		dates = append(dates, run.Started.Format("2006-01-02"))
		binaries = append(binaries, fmt.Sprintf("commit `%s` (format version %d)", run.Commit, run.Format))
		machines = append(machines, describeCPUs(run))
		commands = append(commands, "./bench-all "+run.Command)
	}
	text := fmt.Sprintf("Measured on %s at %s, on %s.", joinDistinct(dates), joinDistinct(binaries), joinDistinct(machines))
	if n := maxConcurrent(runs); n > 1 {
		text += fmt.Sprintf(" Up to %d of these commands ran at once and competed for the CPUs.", n)
	}
	return joinParagraphs(text, "```sh\n"+strings.Join(slices.Compact(commands), "\n")+"\n```")
}

func describeCPUs(run harness.Provenance) string {
	return fmt.Sprintf("%d %s cores", run.Machine.CPUs, run.Machine.Model)
}

// maxConcurrent returns the largest number of runs that were in progress at the same time.
func maxConcurrent(runs []harness.Provenance) (highest int) {
	for _, starting := range runs {
		running := 0
		for _, other := range runs {
			if !other.Started.After(starting.Started) && other.Finished.After(starting.Started) {
				running++
			}
		}
		highest = max(highest, running)
	}
	return highest
}
