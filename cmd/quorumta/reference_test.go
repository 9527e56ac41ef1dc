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

	"quorumta/admin/alert"
	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/queuecmd"
	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/policy/providers"
)

var update = flag.Bool("update", false, "regenerate docs/reference.md")

// TestReference verifies that docs/reference.md matches the program's own definitions.
func TestReference(t *testing.T) {
	t.Parallel()
	const path = "../../docs/reference.md"
	var b strings.Builder
	b.WriteString("# Reference\n\nThis page lists all [configuration keys](#configuration-keys), [variables](#variables), [functions](#functions), [commands](#commands), " +
		"[metrics](#metrics), [alerts](#alerts), [event columns](#event-columns), [provider profiles](#provider-profiles) and [delivery failures](#delivery-failures). " +
		"It also has the exact rules and limits for [configuration syntax](#configuration-syntax), [configuration changes](#configuration-changes), " +
		"[applications](#applications-in-detail), [inbound mail](#inbound-mail-in-detail), [tables and routing](#tables-and-routing-in-detail), " +
		"[delivery](#delivery-in-detail), [the queue](#the-queue-in-detail), [the cluster](#the-cluster-in-detail), [security](#security-in-detail), " +
		"[monitoring](#monitoring-in-detail) and the [process environment](#process-environment). " +
		"It is generated from the source code by `go test ./cmd/quorumta -run TestReference -update`.\n")
	writeKeys(&b)
	writeFragments(t, &b, "syntax.md", "changes.md")
	writeWords(&b)
	writeFragments(t, &b, "expressions.md", "applications.md", "inbound.md", "routing.md", "delivery.md", "queue.md", "cluster.md", "security.md", "process.md")
	writeCommands(t, &b)
	writeMetrics(t, &b)
	writeAlarms(&b)
	writeColumns(&b)
	writeKnownSites(&b)
	writeFragments(t, &b, "failures.md")
	if *update {
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if text, err := os.ReadFile(path); err != nil || string(text) != b.String() {
		t.Errorf("%s is out of date: run go test ./cmd/quorumta -run TestReference -update (%v)", path, err)
	}
}

// writeFragments copies Markdown files from config/reference. Their links are relative to docs/reference.md.
func writeFragments(t *testing.T, b *strings.Builder, names ...string) {
	t.Helper()
	for _, name := range names {
		text, err := os.ReadFile(filepath.Join("../../config/reference", name))
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(b, "\n%s", text)
	}
}

// cell escapes text for a Markdown table cell.
func cell(text string) string { return strings.ReplaceAll(text, "|", `\|`) }

// keySections are the headings of the key tables, by the first key of each table.
var keySections = map[string]string{
	"node": "Node and cluster", "admin.socket": "Admin API, web UI and HTTP API", "nets.NAME": "Networks and lists", "tls.cert": "Certificates",
	"listeners[]": "Listeners", "logins[]": "Authentication backends", "limits.message": "Inbound limits", "filters[]": "Content filters",
	"applications[]": "Applications", "examples[]": "Examples",
	"policy.connect[]": "Policy rules", "rates[]": "Rate limits and priorities", "lookups[]": "Lookup tables", "pools[]": "Source address pools",
	"transports[]": "Transports", "routers[]": "Routers", "sites[]": "Destination limits", "retry[]": "Retries and bounces",
	"rewrites[]": "Address rewriting", "dkim[]": "DKIM, ARC, SRS and BATV", "keep.history": "Retention, DNS, logging and other settings",
}

func writeKeys(b *strings.Builder) {
	b.WriteString("\n## Configuration keys\n\n" +
		"In a key's path, `[]` marks a list entry and `NAME` stands for a name that you choose. " +
		"[Value types](#value-types) describes the syntax of each type. " +
		"A *network name* is a name defined under `nets`, and a *keyword* is one of the values listed in the description.\n")
	for _, k := range config.Schema().Keys() {
		if title, ok := keySections[k.Path]; ok {
			fmt.Fprintf(b, "\n### %s\n\n| Key | Type | Default | Description |\n| --- | --- | --- | --- |\n", title)
		}
		fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", k.Path, k.Type, k.Default, sentence(k.Description))
	}
	fmt.Fprintf(b, "\n### Reloadable keys\n\nA [reload](configuration.md#reloading) applies changes to these keys:\n\n`%s`\n",
		strings.Join(config.Schema().KeysAppliedAt(schema.AtReload), "`, `"))
}

// sentence ends a description with a period.
func sentence(text string) string { return strings.TrimSuffix(text, ".") + "." }

func writeWords(b *strings.Builder) {
	b.WriteString("\n## Expression language\n\nConditions and expressions are written in CEL. See [Conditions and expressions](policy.md#conditions-and-expressions) for an introduction.\n")
	fmt.Fprintf(b, "\n### Variables\n\n%s\n### Functions\n\n%s", config.VariablesDoc, config.FunctionsDoc)
}

func writeCommands(t *testing.T, b *strings.Builder) {
	t.Helper()
	program, err := kong.New(new(rootCommand), kong.Name("quorumta"), kong.Vars{"version": ""})
	if err != nil {
		t.Fatal(err)
	}
	b.WriteString("\n## Commands\n\nRun `quorumta help COMMAND` or read the man pages for the arguments and flags of each command.\n\n| Command | Description |\n| --- | --- |\n")
	for _, c := range program.Model.Leaves(true) {
		fmt.Fprintf(b, "| `%s` | %s |\n", c.Path(), cell(c.Help))
	}
	b.WriteString("\n### Exit statuses\n\n| Status | Meaning |\n| --- | --- |\n")
	for _, s := range cli.ExitStatuses {
		fmt.Fprintf(b, "| %d | %s |\n", s.Code, s.Means)
	}
	b.WriteString("\n[The sendmail command](sendmail.md#options-and-exit-statuses) uses the exit statuses of sysexits.h instead.\n")
}

// instrument is a metric as defined in the source code.
type instrument struct{ name, labels, description string }

func writeMetrics(t *testing.T, b *strings.Builder) {
	t.Helper()
	var all []instrument
	for root := range strings.FieldsSeq("admin cluster config delivery dns internal mail node policy queue security sendapi sendmail smtp telemetry toolchain") {
		err := filepath.WalkDir(filepath.Join("../..", root), func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "admin/alert") {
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
		t.Errorf("found only %d metrics", len(all))
	}
	b.WriteString("\n## Metrics\n\nEach node serves these metrics in Prometheus format at `/metrics` on the `admin.metrics` address, and can export them over OTLP. " +
		"It also exports the standard `go_*`, `process_*` and `target_info` metrics.\n\n" +
		"- Times are in seconds and sizes are in bytes. No metric has a label for the sender or recipient domain.\n" +
		"- Counters are exported from startup with the value 0, so that `increase()` detects the first event. Series whose label values are not known in advance appear on first use.\n" +
		"- Queue gauges cover only the shards that the node leads. Sum them over all nodes to get the cluster total.\n\n" +
		"| Metric | Labels | Description |\n| --- | --- | --- |\n")
	for _, x := range all {
		if x.description == "" {
			t.Errorf("metric %s has no description", x.name)
		}
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", x.name, x.labels, cell(x.description))
	}
}

// instruments finds the metrics that a file defines. It takes the name from a call's first argument and the
// description from the first string with several words. In package queue, a helper adds a prefix to the name.
func instruments(file *ast.File, queue bool) (all []instrument) {
	ast.Inspect(file, func(n ast.Node) bool {
		var callee string // name of the called function
		var inside []ast.Expr
		switch n := n.(type) {
		case *ast.CallExpr:
			switch f := n.Fun.(type) {
			case *ast.SelectorExpr:
				callee = f.Sel.Name
			case *ast.Ident:
				callee = f.Name
			}
			inside = n.Args
		case *ast.CompositeLit:
			callee, inside = "Gauge", n.Elts
		}
		if len(inside) == 0 {
			return true
		}
		name := literal(inside[0])
		if queue && callee == "counter" && name != "" {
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
				case strings.Contains(text, " ") && x.description == "":
					x.description = strings.TrimSuffix(text, ".")
				case text == "s" || text == "By" || text == "1":
					unit = text
				}
				return true
			})
		}
		x.name = prometheusName(x.name, unit, strings.Contains(strings.ToLower(callee), "counter") && !strings.Contains(callee, "UpDown"))
		if desc, by, ok := strings.Cut(x.description, "; by "); ok {
			x.description, x.labels = desc, "`"+strings.ReplaceAll(by, ", ", "`, `")+"`"
		}
		all = append(all, x)
		return true
	})
	return all
}

func literal(e ast.Expr) string {
	if l, ok := e.(*ast.BasicLit); ok && l.Kind == token.STRING {
		text, _ := strconv.Unquote(l.Value) // already validated by the parser
		return text
	}
	return ""
}

// prometheusName returns the name under which a metric appears at /metrics.
func prometheusName(name, unit string, counter bool) string {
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
	b.WriteString("\n## Event columns\n\n`quorumta events --format` exports these columns. A column is null if it does not apply to an event. " +
		"Times are in UTC with millisecond precision. Future versions may add columns but will not change existing ones.\n\n" +
		"| Column | Type | Description |\n| --- | --- | --- |\n")
	for _, c := range queuecmd.EventColumns {
		fmt.Fprintf(b, "| `%s` | %s | %s |\n", c.Name, c.Type, c.Description)
	}
}

func writeAlarms(b *strings.Builder) {
	b.WriteString("\n## Alerts\n\nThe nodes evaluate these [alerts](alerts.md#what-raises-an-alert) themselves. " +
		"They also raise [`QuorumtaNodeDown`](troubleshooting.md#a-node-is-down). " +
		"`deploy/prometheus/alerts.yml` contains the same rules for Prometheus, plus three that detect unreachable nodes. " +
		"In Prometheus, critical alerts have the severity `page`, warnings have `ticket`, and notices have `info`.\n\n| Alert | Summary | Severity | Condition |\n| --- | --- | --- | --- |\n")
	for _, r := range slices.Concat(alert.Rules, alert.SecondaryRules) {
		desc := regexp.MustCompile(`\{(\w+)\}`).ReplaceAllStringFunc(r.Summary, func(label string) string { return strings.ToUpper(strings.Trim(label, "{}")) })
		condition := r.When.Describe()
		if r.For > 0 {
			condition += fmt.Sprintf(" for %s", regexp.MustCompile(`(\D)0s$`).ReplaceAllString(r.For.String(), "$1"))
		}
		fmt.Fprintf(b, "| `%s` | [%s](troubleshooting.md#%s) | %s | %s |\n", r.Name, desc, r.DocAnchor, r.Severity(), cell(condition))
	}
}

func writeKnownSites(b *strings.Builder) {
	table := providers.Default()
	b.WriteString("\n## Provider profiles\n\nDelivery to large mailbox providers starts with these built-in limits. " +
		"See [Provider profiles](providers.md#provider-profiles) for how they adapt. `quorumta site known` prints the profiles and the patterns of the reply rules.\n\n" +
		"| Provider | Hosts (including subdomains) | Connections | Messages per minute | Messages per connection | Maximum growth | Sources |\n| --- | --- | --- | --- | --- | --- | --- |\n")
	for _, p := range table.Providers() {
		var sources []string
		for i, url := range p.Sources {
			sources = append(sources, fmt.Sprintf("[%d](%s)", i+1, url))
		}
		fmt.Fprintf(b, "| `%s` | %s | %d | %d | %d | %d × | %s |\n",
			p.Name, strings.Join(p.Hosts, ", "), p.Connections, p.MessagesPerMinute, p.MessagesPerConnection, p.GrowsTo, strings.Join(sources, " "))
	}
	b.WriteString("\n### Reply categories\n\n| Category (`means`) | Description | Default `scope` | Default action (`do`) |\n| --- | --- | --- | --- |\n")
	for _, m := range providers.Meanings {
		fmt.Fprintf(b, "| `%s` | %s | `%s` | `%s` |\n", m.Name, m.Text, m.Scope, m.Action)
	}
	b.WriteString("\n### Reply actions\n\nRegardless of the action, a 4xx reply leads to a retry. A 5xx reply bounces the recipient, unless its rule is `temporary` or the message is split.\n\n| Action (`do`) | Effect |\n| --- | --- |\n")
	for _, a := range providers.Actions {
		fmt.Fprintf(b, "| `%s` | %s |\n", a.Name, a.Text)
	}
	b.WriteString("\n### Reply rules\n\nThe first rule that matches a reply applies.\n\n| Rule | Provider | Category | Scope | Action | Temporary | Note |\n| --- | --- | --- | --- | --- | --- | --- |\n")
	for _, r := range table.Rules() {
		temporary := map[bool]string{true: "yes"}[r.Temporary]
		fmt.Fprintf(b, "| `%s` | %s | `%s` | `%s` | `%s` | %s | %s |\n",
			r.Name, cmp.Or(r.Provider, "any host"), r.Meaning, r.Scope, r.Action, temporary, cell(r.Note))
	}
}
