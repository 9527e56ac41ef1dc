package report

import (
	"fmt"
	"slices"
	"strings"
)

// noValue fills a table cell for which nothing was measured.
const noValue = "–"

// markdownTable is a Markdown table, as a list of lines.
type markdownTable []string

// newMarkdownTable returns a table whose first textColumns columns are left-aligned, and the others right-aligned.
func newMarkdownTable(textColumns int, headings ...string) markdownTable {
	var t markdownTable
	t.add(headings...)
	return append(t, "|"+strings.Repeat(" --- |", textColumns)+strings.Repeat(" --: |", len(headings)-textColumns))
}

func (t *markdownTable) add(values ...string) { *t = append(*t, "| "+strings.Join(values, " | ")+" |") }

// String returns the table's Markdown.
func (t *markdownTable) String() string { return strings.Join(*t, "\n") }

// joinParagraphs joins the texts that are not empty with blank lines.
func joinParagraphs(texts ...string) string {
	return strings.Join(slices.DeleteFunc(texts, func(text string) bool { return text == "" }), "\n\n")
}

// joinDistinct joins the distinct items as in "a, b and c".
func joinDistinct(items []string) string {
	var distinct []string
	for _, item := range items {
		if !slices.Contains(distinct, item) {
			distinct = append(distinct, item)
		}
	}
	last := len(distinct) - 1
	if last < 1 {
		return strings.Join(distinct, "")
	}
	return strings.Join(distinct[:last], ", ") + " and " + distinct[last]
}

// formatInteger rounds a number that is not negative, and formats it with thousands separators.
func formatInteger[N int | int64 | float64](n N) string {
	text := fmt.Sprintf("%.0f", float64(n))
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
