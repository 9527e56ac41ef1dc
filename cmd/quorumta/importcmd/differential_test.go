package importcmd

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/internal/testenv"
	"quorumta/migrate"
)

var (
	configurations = flag.Int("configurations", 6, "number of configurations that each differential test generates")
	mailed         = flag.Int("mailed", 2, "number of generated configurations that each test sends real mail through")
	firstSeed      = flag.Uint64("first-seed", 1, "seed of the first generated configuration")
)

// generated is an old mail server's configuration, composed at random.
type generated struct {
	// files maps file names to their text, in which "@/" stands for their directory.
	files map[string]string
	// prepare, if set, runs once the files are in dir, for example to compile tables.
	prepare func(t *testing.T, dir string)
	// excuses lists the differences that the constructs in the configuration may cause.
	excuses []excuse
	// defect is a regular expression for the defects that check may report because the old configuration has them, or "".
	defect string
}

// excuse permits the differences that covers selects, if a report entry that is not "taken" matches the
// regular expression reported.
type excuse struct {
	reported string
	covers   func(probeResult) bool
}

// runDifferential imports generated configurations and fails on any answer that differs from the real
// program's without an excuse, or that cannot be compared. main is the name of the file to import.
func runDifferential(t *testing.T, program, main string, generate func(*rand.Rand) generated) {
	t.Helper()
	testenv.SkipIfShort(t, "starts "+program)
	total, same := 0, 0
	for seed := *firstSeed; seed < *firstSeed+uint64(*configurations); seed++ {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			g := generate(rand.New(rand.NewPCG(seed, 0)))
			dir := writeGenerated(t, g)
			m := importGenerated(t, program, filepath.Join(dir, main), "", g.defect)
			all := m.compare(t, m.old.Subjects().Probes())
			total, same = total+len(all), same+len(g.agreeing(t, m, all))
		})
	}
	t.Logf("%d of %d answers are the same", same, total)
}

// agreeing returns the results that are the same on both sides. It fails the test if another has no excuse.
func (g generated) agreeing(t *testing.T, m migration, all []probeResult) (same []probeResult) {
	t.Helper()
	var invalid []string
	for _, p := range all {
		if p.outcome == migrate.ProbeSame {
			same = append(same, p)
		} else if !slices.ContainsFunc(g.excuses, func(e excuse) bool { return e.covers(p) && reports(m.report, e.reported) }) {
			invalid = append(invalid, fmt.Sprintf("%v\n  %s: %v, sender %s, %v\n  import: %v, sender %s, %v (%s)",
				p.Probe, m.program, p.before, p.before.Sender, p.before.Outbound, p.after, p.after.Sender, p.after.Outbound, p.decidedBy))
		}
	}
	if len(invalid) > 0 {
		t.Errorf("%d of %d answers differ without being reported:\n%s\n%s",
			len(invalid), len(all), strings.Join(invalid[:min(3, len(invalid))], "\n"), g.files[filepath.Base(m.path)])
	}
	return same
}

// writeGenerated writes the files to a directory that the old program's users can read, and returns it.
func writeGenerated(t *testing.T, g generated) string {
	t.Helper()
	dir := t.TempDir()
	for _, d := range []string{dir, filepath.Dir(dir)} {
		if err := os.Chmod(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	past := time.Now().Add(-time.Hour) // programs wait for a file that has just changed
	for name, text := range g.files {
		path := filepath.Join(dir, name)
		mode := os.FileMode(0o644)
		if filepath.Ext(name) == ".key" {
			mode = 0o600
		}
		if err := os.WriteFile(path, []byte(strings.ReplaceAll(text, "@/", dir+"/")), mode); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, past, past); err != nil {
			t.Fatal(err)
		}
	}
	if g.prepare != nil {
		g.prepare(t, dir)
	}
	return dir
}

// migration is an old mail server's configuration with the result of its import.
type migration struct {
	// path is the old program's file, and config the new one.
	program, path, config string
	old                   migrate.ProbeServer
	report                migrate.Report
}

// importGenerated imports the file at path, and requires the result to pass the check, unless that finds no error and
// reports defect. node is the value of --node.
func importGenerated(t *testing.T, program, path, node, defect string) migration {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"ca.pem", "n1.pem", "n1.key"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	o := outputFlags{Out: filepath.Join(dir, "new.yaml"), JSON: true, Node: node}
	var report migrate.Report
	var text strings.Builder
	valid := false
	checker := func(path string, w io.Writer) (bool, int) {
		var defects int
		valid, defects = passesCheck(path, w)
		return valid, defects
	}
	err := map[string]interface {
		Run(cli.Streams, Checker) error
	}{
		"postfix":  &postfixCmd{Main: path, Master: filepath.Join(filepath.Dir(path), "master.cf"), outputFlags: o},
		"exim":     &eximCmd{Config: path, outputFlags: o},
		"sendmail": &sendmailCmd{Config: path, outputFlags: o},
	}[program].Run(cli.Streams{Out: io.Discard, Err: &text}, checker)
	if err != nil {
		t.Fatalf("import failed: %v", err)
	}
	if err := json.Unmarshal([]byte(text.String()), &report); err != nil {
		t.Fatal(err)
	}
	hasKnownDefect := defect != "" && reports(report, "(?s)^Check: failed.*("+defect+")")
	if reports(report, "^Check: failed") && !(hasKnownDefect && valid) {
		t.Fatalf("the result fails the check: %s", report[2].Reason)
	}
	old, err := openServer(program, path)
	if err != nil {
		t.Fatal(err)
	}
	return migration{program, path, o.Out, old, report}
}

// compare returns both sides' answers to the probes.
func (m migration) compare(t *testing.T, probes []migrate.Probe) []probeResult {
	t.Helper()
	f, err := config.LoadAny(m.config, "")
	if err != nil {
		t.Fatal(err)
	}
	all, err := queryBoth(t.Context(), m.old, f, probes)
	if err != nil || len(all) == 0 {
		t.Fatalf("queryBoth() = %d answers, %v", len(all), err)
	}
	return all
}

// reports returns whether an entry that is not "taken" matches pattern.
func reports(report migrate.Report, pattern string) bool {
	return slices.ContainsFunc(report, func(l migrate.ReportEntry) bool {
		return l.Outcome != migrate.Converted && regexp.MustCompile(pattern).MatchString(l.Option+": "+l.Reason)
	})
}
