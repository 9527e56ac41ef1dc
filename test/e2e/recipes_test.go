package e2e

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

var slowRecipes = flag.Bool("slow-recipes", false, "make TestRecipes also run the recipes that take longest, and all recipes together")

// recipe is a section of docs/recipes.md: its configuration blocks and commands, in page order.
type recipe struct {
	title string
	steps []step
	lines int
	// bare recipes start on machines where init has not run, and singleNode recipes say that they are not for a cluster.
	bare, singleNode bool
}

// step is either a configuration block or a command with its expected output.
type step struct {
	config  string
	command string
	prints  []string
}

// recipes parses docs/recipes.md. A command starts with "$ ", and its continuation lines are indented. A
// comment "<!-- $ command -->" is a command that only the test runs, to simulate an outside event.
func recipes(t *testing.T) (all []*recipe) {
	t.Helper()
	return recipesOf(t, "recipes.md")
}

// recipesOf parses the sections of any page as recipes.
func recipesOf(t *testing.T, name string) (all []*recipe) {
	t.Helper()
	page, err := os.ReadFile("../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	for _, section := range strings.Split(string(page), "\n## ")[1:] {
		title, text, _ := strings.Cut(section, "\n")
		r := &recipe{title: title, bare: strings.Contains(text, "<!-- bare -->"), singleNode: strings.Contains(text, "This recipe is for a single node.")}
		for _, block := range regexp.MustCompile("(?ms)^(?:```(\\w*)\n(.*?)^```|<!-- \\$ (.*?) -->)").FindAllStringSubmatch(text, -1) {
			r.lines += strings.Count(block[2], "\n")
			switch {
			case block[3] != "":
				r.steps = append(r.steps, step{command: block[3]})
			case block[1] == "yaml":
				r.steps = append(r.steps, step{config: block[2]})
			case block[1] == "":
				r.steps = append(r.steps, parseCommands(t, title, block[2])...)
			}
		}
		all = append(all, r)
	}
	return all
}

func parseCommands(t *testing.T, title, block string) (steps []step) {
	t.Helper()
	for line := range strings.Lines(strings.TrimSuffix(block, "\n")) {
		line = strings.TrimSuffix(line, "\n")
		command, isCommand := strings.CutPrefix(line, "$ ")
		switch n := len(steps) - 1; {
		case isCommand:
			steps = append(steps, step{command: command})
		case n < 0:
			t.Fatalf("%s: a block does not start with a command: %s", title, line)
		case len(steps[n].prints) == 0 && strings.HasPrefix(line, "  "):
			steps[n].command += "\n" + line
		default:
			steps[n].prints = append(steps[n].prints, line)
		}
	}
	return steps
}

// matches reports whether printed starts with the output shown on the page. "…" matches anything, and a space
// matches any whitespace.
func (s step) matches(printed string) bool {
	pattern := `(?s)^\s*`
	for _, line := range s.prints {
		for i, word := range strings.Fields(line) {
			if i > 0 {
				pattern += `\s+`
			}
			pattern += strings.ReplaceAll(regexp.QuoteMeta(word), "…", `.*`)
		}
		pattern += `\s+`
	}
	return regexp.MustCompile(pattern).MatchString(printed + "\n")
}

// readOnlyCommand matches the commands that can be repeated until they print the expected output.
var readOnlyCommand = regexp.MustCompile(`^(quorumta (search|queue (list|show|count)|site list|rate list|events|test|cluster status)|openssl s_client)`)

// follow performs a recipe on a machine and compares the output with the page.
func (w *world) follow(machine string, r *recipe) {
	w.t.Helper()
	for _, s := range r.steps {
		w.perform(machine, s)
	}
}

// perform is like follow for one step.
func (w *world) perform(machine string, s step) {
	w.t.Helper()
	if s.config != "" {
		w.configure(machine, s.config)
		return
	}
	try := func() error {
		printed, err := w.execute("on", machine, "bash", "-c", s.command)
		if !s.matches(printed) || (err != nil && len(s.prints) == 0) {
			return fmt.Errorf("%s$ %s\nprints (%v)\n%s\nand the page has\n%s", machine, s.command, err, printed, strings.Join(s.prints, "\n"))
		}
		w.t.Logf("%s$ %s\n%s", machine, s.command, printed)
		return nil
	}
	if readOnlyCommand.MatchString(s.command) {
		testenv.Retry(w.t, time.Minute, harness.QueryInterval, try)
	} else if err := try(); err != nil {
		w.t.Fatal(err)
	}
}

// TestRecipes runs docs/recipes.md verbatim on machines with their own names and addresses. The recipes for a cluster
// take turns on the one that the README installs, and each starts from its initial configuration.
func TestRecipes(t *testing.T) {
	t.Parallel()
	requireNamespaces(t)
	testenv.RequireProgram(t, "swaks", "swaks")
	all := recipes(t)
	var forCluster []*recipe
	for _, r := range all[1:] {
		if r.lines > 15 {
			t.Errorf("%s has %d lines, want at most 15", r.title, r.lines)
		}
		if recipeTests[r.title].slow && !*slowRecipes {
			t.Logf("%q runs only with -slow-recipes", r.title)
			continue
		}
		if !r.bare && !r.singleNode {
			forCluster = append(forCluster, r)
			continue
		}
		t.Run(r.title, func(t *testing.T) {
			t.Parallel()
			s := &recipeSite{world: newWorld(t), nodes: recipeNodes}
			if r.singleNode {
				s.nodes = []string{operatorNode}
			}
			if !r.bare {
				s.follow(operatorNode, all[0])
			}
			s.check(r)
		})
	}
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		s := installREADMECluster(t)
		for _, r := range forCluster {
			s.runFromInitialSetup(r.title, func() { s.check(r) })
		}
		if *slowRecipes {
			s.runFromInitialSetup("All recipes add up", func() { s.checkTogether(forCluster) })
		}
	})
}

// check follows a recipe and verifies its effect.
func (s *recipeSite) check(r *recipe) {
	s.t.Helper()
	test := recipeTests[r.title]
	if test.verify == nil && !r.singleNode {
		s.t.Fatal("recipeTests does not verify the effect of this recipe on every node")
	}
	if test.prepare != nil {
		test.prepare(s)
	}
	machines := []string{operatorNode}
	if test.onEachNode {
		machines = s.nodes
	}
	interrupted := false
	for _, machine := range machines {
		for _, step := range r.steps {
			s.perform(machine, step)
			if test.midway != nil && !interrupted && strings.Contains(step.command, test.midwayAfter) {
				interrupted = true
				test.midway(s)
			}
		}
	}
	if test.midway != nil && !interrupted {
		s.t.Fatalf("the recipe has no command with %q", test.midwayAfter)
	}
	if test.verify != nil {
		test.verify(s)
	}
	if !r.bare && !test.replacesSetup {
		s.expectOrdinaryMail()
	}
}

// checkTogether checks that all recipes that edit the configuration work together, except that Dovecot and the
// internal server both claim corp.example.
func (s *recipeSite) checkTogether(all []*recipe) {
	s.t.Helper()
	var checks recipe
	for _, r := range all {
		applied := slices.IndexFunc(r.steps, func(s step) bool {
			return strings.HasPrefix(s.command, "quorumta apply") || strings.HasPrefix(s.command, "quorumta dkim create")
		})
		if applied < 0 || r.title == "Deliver to Dovecot" || (r.steps[0].config == "" && r.title != "Sign with DKIM") {
			continue
		}
		steps := slices.Clone(r.steps[:applied+1])
		// These change the addresses or weaken the TLS of the earlier recipes' mail, which needs confirmation.
		if slices.Contains([]string{"Receive internet mail for your own servers", "Use a fallback relay", "Add aliases and a catch-all address"}, r.title) {
			steps[applied].command += " --force"
		}
		s.follow(operatorNode, &recipe{steps: steps})
		s.expectOrdinaryMail()
		for _, step := range r.steps[applied+1:] {
			if strings.Contains(step.command, "quorumta test ") || strings.Contains(step.command, "--auth-user") {
				checks.steps = append(checks.steps, step)
			}
		}
	}
	if len(checks.steps) < 5 {
		s.t.Errorf("the recipes have only %d commands that check their effect", len(checks.steps))
	}
	s.follow(operatorNode, &checks)
}
