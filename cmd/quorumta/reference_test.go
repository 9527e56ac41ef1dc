package main

import (
	"cmp"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"quorumta/cmd/quorumta/console"
	"quorumta/cmd/quorumta/messages/tables"
	"quorumta/internal/alarm"
	"quorumta/internal/config/keytable"
	"quorumta/internal/known"
)

var update = flag.Bool("update", false, "write docs/reference.md anew")

// TestReference: docs/reference.md is what the program's own definitions say.
func TestReference(t *testing.T) {
	t.Parallel()
	const path = "../../docs/reference.md"
	var b strings.Builder
	b.WriteString("# Reference\n\nWritten from the program's own definitions, by `go test ./cmd/quorumta -run TestReference -update`.\n")
	writeKeys(&b)
	writeWords(&b)
	writeCommands(t, &b)
	writeMetrics(t, &b)
	writeAlarms(&b)
	writeColumns(&b)
	writeKnownSites(&b)
	if *update {
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if text, err := os.ReadFile(path); err != nil || string(text) != b.String() {
		t.Errorf("%s is not what the program says: go test ./cmd/quorumta -run TestReference -update (%v)", path, err)
	}
}

// cell is a text that stands in a table.
func cell(text string) string { return strings.ReplaceAll(text, "|", `\|`) }

func writeKeys(b *strings.Builder) {
	b.WriteString("\n## Keys of the configuration\n\n" +
		"`[]` marks a list, whose rows begin with `- `; `NAME` is a name of your choice. \"one kind\" and \"this or …\" mean that exactly one of these keys is set. " +
		"Rules in a list are tried in order. [Forms of values](configuration.md#forms-of-values) says how types are written.\n\n" +
		"| key | type | default | what it is |\n| --- | --- | --- | --- |\n")
	for _, k := range keytable.Keys() {
		fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", k.Path, k.Type, k.Default, k.What)
	}
}

func writeWords(b *strings.Builder) {
	b.WriteString("\n## Words of conditions\n\n[Conditions and expressions](configuration.md#conditions-and-expressions) says how they are used.\n")
	fmt.Fprintf(b, "\n### Variables\n\n%s\n### Functions\n\n%s", keytable.Variables, keytable.Functions)
}

func writeCommands(t *testing.T, b *strings.Builder) {
	t.Helper()
	program, err := kong.New(new(cli), kong.Name("quorumta"), kong.Vars{"version": ""})
	if err != nil {
		t.Fatal(err)
	}
	b.WriteString("\n## Commands\n\n`--help` explains each flag; so do the manual pages.\n\n| command | does |\n| --- | --- |\n")
	for _, c := range program.Model.Leaves(true) {
		fmt.Fprintf(b, "| `%s` | %s |\n", c.Path(), cell(c.Help))
	}
	b.WriteString("\n### Exit statuses\n\n| status | means |\n| --- | --- |\n")
	for _, s := range console.Statuses {
		fmt.Fprintf(b, "| %d | %s |\n", s.Code, s.Means)
	}
	b.WriteString("\n[The sendmail command](sendmail.md#what-callers-can-rely-on) has those of sysexits.h.\n")
}

// instrument is a metric as the code makes it.
type instrument struct{ name, labels, what string }

func writeMetrics(t *testing.T, b *strings.Builder) {
	t.Helper()
	var all []instrument
	for _, root := range []string{"cluster", "delivery", "internal", "node", "queue", "smtp"} {
		err := filepath.WalkDir(filepath.Join("../..", root), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "internal/alarm") || strings.Contains(path, "view/tally") {
				return err
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
			if err == nil {
				all = append(all, instruments(file, strings.HasSuffix(path, "queue/telemetry.go"))...)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	slices.SortFunc(all, func(x, y instrument) int { return cmp.Compare(x.name, y.name) })
	if len(all) < 90 {
		t.Errorf("only %d metrics are found", len(all))
	}
	b.WriteString("\n## Metrics\n\nAt `/metrics` of `admin.metrics`, and by OTLP. Units are seconds and bytes; no label has a domain. " +
		"Counters begin at 0, so that `increase()` sees the first event, except where labels follow from what happens. " +
		"Gauges of the queue are for the shards that a node leads: their sum over all nodes is right. `go_*`, `process_*` and `target_info` are there, too.\n\n" +
		"| metric | labels | what it is |\n| --- | --- | --- |\n")
	for _, x := range all {
		if x.what == "" {
			t.Errorf("%s says nothing of itself", x.name)
		}
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", x.name, x.labels, cell(x.what))
	}
}

// instruments finds what a file gives to functions that make instruments: the name, and then the
// first text of several words. In package queue a function completes the name.
func instruments(file *ast.File, queue bool) (all []instrument) {
	ast.Inspect(file, func(n ast.Node) bool {
		var made string // the function
		var inside []ast.Expr
		switch n := n.(type) {
		case *ast.CallExpr:
			switch f := n.Fun.(type) {
			case *ast.SelectorExpr:
				made = f.Sel.Name
			case *ast.Ident:
				made = f.Name
			}
			inside = n.Args
		case *ast.CompositeLit:
			made, inside = "Gauge", n.Elts
		}
		if len(inside) == 0 {
			return true
		}
		name := literal(inside[0])
		if queue && made == "counter" && name != "" {
			name = "quorumta_queue_" + name
		}
		if !regexp.MustCompile(`^quorumta_\w+[a-z]$`).MatchString(name) {
			return true
		}
		x := instrument{name: name}
		unit := ""
		for _, e := range inside[1:] {
			ast.Inspect(e, func(n ast.Node) bool {
				expression, _ := n.(ast.Expr)
				switch text := literal(expression); {
				case strings.Contains(text, " ") && x.what == "":
					x.what = strings.TrimSuffix(text, ".")
				case text == "s" || text == "By" || text == "1":
					unit = text
				}
				return true
			})
		}
		x.name = exported(x.name, unit, strings.Contains(strings.ToLower(made), "counter") && !strings.Contains(made, "UpDown"))
		if what, by, ok := strings.Cut(x.what, "; by "); ok {
			x.what, x.labels = what, "`"+strings.ReplaceAll(by, ", ", "`, `")+"`"
		}
		all = append(all, x)
		return true
	})
	return all
}

func literal(e ast.Expr) string {
	if l, ok := e.(*ast.BasicLit); ok && l.Kind == token.STRING {
		text, _ := strconv.Unquote(l.Value) // the parser has read it
		return text
	}
	return ""
}

// exported is a metric's name at /metrics.
func exported(name, unit string, counter bool) string {
	suffix := map[string]string{"s": "_seconds", "By": "_bytes"}[unit]
	if unit == "1" && !counter {
		suffix = "_ratio"
	}
	base := strings.TrimSuffix(name, "_total")
	if !strings.HasSuffix(base, suffix) {
		base += suffix
	}
	if counter {
		base += "_total"
	}
	return base
}

func writeColumns(b *strings.Builder) {
	b.WriteString("\n## Columns of events\n\nOf `events --format`. What says nothing of an event is null. Times are in UTC, in milliseconds. Columns may come, and none changes.\n\n" +
		"| column | type | |\n| --- | --- | --- |\n")
	for _, c := range tables.Columns {
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", c.Name, c.Type, c.Means)
	}
}

func writeAlarms(b *strings.Builder) {
	b.WriteString("\n## Alarms\n\nEach node raises these about itself; `deploy/prometheus/alerts.yml` has the same for Prometheus, and two more for nodes that do not answer. " +
		"Those that *wake* somebody have the severity `page`, the others `ticket`.\n\n| what is wrong | | when |\n| --- | --- | --- |\n")
	for _, r := range slices.Concat(alarm.Rules, alarm.Lesser) {
		wakes := ""
		if r.Urgent {
			wakes = "wakes"
		}
		what := regexp.MustCompile(`\{(\w+)\}`).ReplaceAllString(r.What, "…")
		when := r.When.Words()
		if r.For > 0 {
			when += fmt.Sprintf(" for %s", regexp.MustCompile(`(\D)0s$`).ReplaceAllString(r.For.String(), "$1"))
		}
		fmt.Fprintf(b, "| [%s](operations.md#%s) | %s | %s |\n", what, r.See, wakes, cell(when))
	}
}

func writeKnownSites(b *strings.Builder) {
	table := known.Default()
	b.WriteString("\n## Known sites\n\n[Large providers](providers.md#known-sites) says how the table works. `quorumta site known` prints it with its patterns.\n\n" +
		"| provider | hosts at and below | connections | messages a minute | messages a connection | grows to | sources |\n| --- | --- | --- | --- | --- | --- | --- |\n")
	for _, p := range table.Providers() {
		var sources []string
		for i, url := range p.Sources {
			sources = append(sources, fmt.Sprintf("[%d](%s)", i+1, url))
		}
		fmt.Fprintf(b, "| `%s` | %s | %d | %d | %d | %d × | %s |\n",
			p.Name, strings.Join(p.Hosts, ", "), p.Connections, p.MessagesPerMinute, p.MessagesPerConnection, p.GrowsTo, strings.Join(sources, " "))
	}
	b.WriteString("\n### Meanings of replies\n\n| `means` | what the host says | usual `do` |\n| --- | --- | --- |\n")
	for _, m := range known.Meanings {
		fmt.Fprintf(b, "| `%s` | %s | `%s` |\n", m.Name, m.Text, m.Do)
	}
	b.WriteString("\n### Actions after replies\n\nAfter a 5yz reply to a message the recipient fails, whatever the action; after a 4yz reply it is tried again.\n\n| `do` | what follows |\n| --- | --- |\n")
	for _, a := range known.Actions {
		fmt.Fprintf(b, "| `%s` | %s |\n", a.Name, a.Text)
	}
	b.WriteString("\n### Rows\n\nThe first that fits counts.\n\n| row | provider | `means` | `do` | note |\n| --- | --- | --- | --- | --- |\n")
	for _, r := range table.Rows() {
		fmt.Fprintf(b, "| `%s` | %s | `%s` | `%s` | %s |\n", r.Name, cmp.Or(r.Provider, "any host"), r.Means, r.Do, cell(r.Note))
	}
}
