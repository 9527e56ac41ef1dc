package report

import (
	"fmt"
	"slices"

	"quorumta/bench/harness"
)

// TunedPostfixSubject names the Postfix whose settings suit the next hop's habit.
const TunedPostfixSubject = "postfix-tuned"

// rateHabit is the habit behind the README's statement that delivery needs no tuning.
const rateHabit = "rate"

// habitSubjects are the subjects that the manual compares, in the order of its columns.
var habitSubjects = []string{clusterSubject, postfixSubject, TunedPostfixSubject}

// Habits is the report of "bench habits".
type Habits struct {
	Provenance harness.Provenance `json:"provenance"`
	Results    []HabitResult      `json:"results"`
}

// HabitResult is one run of one subject.
type HabitResult struct {
	// Habit is a value of the flag --habit. Description completes the phrase "The next hop ...".
	Habit       string `json:"habit"`
	Description string `json:"description"`
	Subject     string `json:"subject"`
	Messages    int64  `json:"messages"`
	Arrived     int64  `json:"arrived"`
	// Seconds is the time until all mail had arrived, or until the run was stopped.
	Seconds      float64 `json:"seconds"`
	LimitSeconds float64 `json:"limit_seconds,omitempty"`
	Refusals     int64   `json:"refusals"`
	Connections  int64   `json:"connections"`
}

// check returns an error unless every subject ran with each measured habit, and with rateHabit.
func (h Habits) check() error {
	for _, habit := range append(h.names(), rateHabit) {
		for _, subject := range habitSubjects {
			if h.result(habit, subject).Messages == 0 {
				return fmt.Errorf("%q has no result of %s for the habit %s", h.Provenance.Command, subject, habit)
			}
		}
	}
	return nil
}

// names returns the habits in the order in which they ran.
func (h Habits) names() (names []string) {
	for _, r := range h.Results {
		names = append(names, r.Habit)
	}
	return slices.Compact(names)
}

// result returns a subject's result for a habit, or the zero value if it has none.
func (h Habits) result(habit, subject string) HabitResult {
	for _, r := range h.Results {
		if r.Habit == habit && r.Subject == subject {
			return r
		}
	}
	return HabitResult{}
}

// section describes the run, and has a table with one row per habit.
func (h Habits) section() string {
	t := newMarkdownTable(1, "The next hop", "Messages", "Limit", "quorumta, defaults", "Postfix, defaults", "Postfix, tuned")
	for _, habit := range h.names() {
		ours := h.result(habit, clusterSubject)
		limit := noValue
		if ours.LimitSeconds > 0 {
			limit = formatInteger(ours.LimitSeconds)
		}
		row := []string{ours.Description, formatInteger(ours.Messages), limit}
		for _, subject := range habitSubjects {
			row = append(row, h.result(habit, subject).cell())
		}
		t.add(row...)
	}
	return joinParagraphs(describeRuns(h.Provenance), t.String())
}

// cell formats the duration of a run and the next hop's refusals.
func (r HabitResult) cell() string {
	if r.Arrived < r.Messages {
		return fmt.Sprintf("%s had arrived after %.0f (%s)", formatInteger(r.Arrived), r.Seconds, formatInteger(r.Refusals))
	}
	return fmt.Sprintf("%.1f (%s)", r.Seconds, formatInteger(r.Refusals))
}
