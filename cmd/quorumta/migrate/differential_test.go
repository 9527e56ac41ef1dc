package migrate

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

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/config"
	"quorumta/internal/config/migrate"
	"quorumta/internal/config/migrate/probe"
	"quorumta/internal/test/testenv"
)

var (
	configurations = flag.Int("configurations", 6, "number of configurations that each differential test generates")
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
			report, all := importAndProbe(t, program, filepath.Join(dir, main))
			var invalid []string
			for _, p := range all {
				if total++; p.outcome == probe.Same {
					same++
				} else if !slices.ContainsFunc(g.excuses, func(e excuse) bool { return e.covers(p) && reports(report, e.reported) }) {
					invalid = append(invalid, fmt.Sprintf("%v\n  %s: %v, sender %s\n  import: %v, sender %s (%s)", p.Probe, program, p.before, p.before.Sender, p.after, p.after.Sender, p.by))
				}
			}
			if len(invalid) > 0 {
				t.Errorf("%d of %d answers differ without being reported:\n%s\n%s", len(invalid), len(all), strings.Join(invalid[:min(3, len(invalid))], "\n"), g.files[main])
			}
		})
	}
	t.Logf("%d of %d answers are the same", same, total)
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

// importAndProbe imports the file at path, requires the result to pass the check, and returns the report and
// both sides' answers to all probes.
func importAndProbe(t *testing.T, program, path string) (report migrate.Report, all []probeResult) {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"ca.pem", "n1.pem", "n1.key"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	o := output{Out: filepath.Join(dir, "new.yaml"), JSON: true}
	var text strings.Builder
	err := map[string]interface {
		Run(console.Streams, Checker) error
	}{
		"postfix":  &postfixCmd{Main: path, Master: filepath.Join(filepath.Dir(path), "master.cf"), output: o},
		"exim":     &eximCmd{Config: path, output: o},
		"sendmail": &sendmailCmd{Config: path, output: o},
	}[program].Run(console.Streams{Out: io.Discard, Err: &text}, passesCheck)
	if err != nil {
		t.Fatalf("import failed: %v", err)
	}
	if err := json.Unmarshal([]byte(text.String()), &report); err != nil {
		t.Fatal(err)
	}
	if reports(report, "^Check: failed") {
		t.Fatalf("the result fails the check: %s", report[2].Reason)
	}
	f, err := config.LoadAny(o.Out, "")
	if err != nil {
		t.Fatal(err)
	}
	old, err := openServer(program, path)
	if err != nil {
		t.Fatal(err)
	}
	if all, err = queryBoth(t.Context(), old, f, old.Subjects().Probes()); err != nil || len(all) == 0 {
		t.Fatalf("askBoth() = %d answers, %v", len(all), err)
	}
	return report, all
}

// reports returns whether an entry that is not "taken" matches pattern.
func reports(report migrate.Report, pattern string) bool {
	return slices.ContainsFunc(report, func(l migrate.Line) bool {
		return l.Outcome != migrate.Converted && regexp.MustCompile(pattern).MatchString(l.Option+": "+l.Reason)
	})
}
