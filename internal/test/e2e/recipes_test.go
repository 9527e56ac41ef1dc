package e2e

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/bench/netns"
	"quorumta/bench/proc"
	"quorumta/internal/policy/filter/filtertest"
	"quorumta/internal/test/nexthop"
	"quorumta/internal/test/testenv"
	"quorumta/smtp/smtptest"
)

// recipe is a section of docs/recipes.md: its configuration blocks and commands, in page order.
type recipe struct {
	title string
	steps []step
	lines int
	// bare recipes start on a machine where init has not run; continues recipes continue on the machines of the
	// previous recipe.
	bare, continues bool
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
	page, err := os.ReadFile("../../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	for _, section := range strings.Split(string(page), "\n## ")[1:] {
		title, text, _ := strings.Cut(section, "\n")
		r := &recipe{title: title, bare: strings.Contains(text, "<!-- bare -->"), continues: strings.Contains(text, "<!-- goes on -->")}
		for _, block := range regexp.MustCompile("(?ms)^(?:```(yaml)?\n(.*?)^```|<!-- \\$ (.*?) -->)").FindAllStringSubmatch(text, -1) {
			r.lines += strings.Count(block[2], "\n")
			switch {
			case block[3] != "":
				r.steps = append(r.steps, step{command: block[3]})
			case block[1] != "":
				r.steps = append(r.steps, step{config: block[2]})
			default:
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

// follow performs a recipe and compares the output with the page.
func (w *world) follow(r *recipe) {
	w.t.Helper()
	for _, s := range r.steps {
		if s.config != "" {
			w.configure(s.config)
			continue
		}
		printed, err := w.run(s.command)
		for end := time.Now().Add(time.Minute); readOnlyCommand.MatchString(s.command) && (err != nil || !s.matches(printed)) && time.Now().Before(end); {
			time.Sleep(proc.QueryEvery)
			printed, err = w.run(s.command)
		}
		w.t.Logf("$ %s\n%s", s.command, printed)
		if !s.matches(printed) || err != nil && len(s.prints) == 0 {
			w.t.Fatalf("$ %s\nprints (%v)\n%s\nand the page has\n%s", s.command, err, printed, strings.Join(s.prints, "\n"))
		}
		if strings.HasPrefix(s.command, "quorumta site suspend ") {
			time.Sleep(time.Second) // delivery reads the suspensions at most ten times a second
		}
	}
}

// expectOrdinaryMail checks that the mail of a trusted host, and mail for root, still leave as in the initial setup.
func (w *world) expectOrdinaryMail(step string) {
	w.t.Helper()
	const to = "ordinary@else.example"
	subject := "after " + step
	w.runOn("mx1", "quorumta cluster wait")
	w.runOn("mx2", fmt.Sprintf("swaks -S --server 10.0.0.1 --from app@corp.example --to %s --header 'Subject: %s'", to, subject))
	var m nexthop.Message
	waitFor(w.t, "the message "+subject, func(context.Context) bool {
		return slices.ContainsFunc(w.arrived(subject), func(arrived nexthop.Message) bool {
			m = arrived
			return strings.Contains(fmt.Sprint(m.To), to)
		})
	})
	if !strings.HasPrefix(m.Local.String(), hostsOutside["smtp.isp.example"]+":") {
		w.t.Errorf("after %s, ordinary mail went to %s instead of the smarthost", step, m.Local)
	}
	w.runOn("mx1", "quorumta test address root@mx1.corp.example | grep ops@corp.example")
}

// All recipes that edit the configuration work together, except that Dovecot and the internal server both claim
// corp.example.
func TestRecipesAddUp(t *testing.T) {
	t.Parallel()
	requireNamespaces(t)
	testenv.Program(t, "swaks", "swaks")
	w := newWorld(t)
	all := recipes(t)
	w.follow(all[0])
	var checks recipe
	for _, r := range all[1:] {
		applied := slices.IndexFunc(r.steps, func(s step) bool {
			return s.command == "quorumta apply" || strings.HasPrefix(s.command, "quorumta dkim create")
		})
		if applied < 0 || r.continues || r.title == "Deliver to Dovecot" {
			continue
		}
		w.follow(&recipe{steps: r.steps[:applied+1]})
		w.expectOrdinaryMail(r.title)
		for _, s := range r.steps[applied+1:] {
			if strings.Contains(s.command, "quorumta test ") || strings.Contains(s.command, "--auth-user") {
				checks.steps = append(checks.steps, s)
			}
		}
	}
	if len(checks.steps) < 5 {
		t.Errorf("the recipes have only %d commands that check their effect", len(checks.steps))
	}
	w.follow(&checks)
}

// TestRecipes runs docs/recipes.md verbatim on machines with their own names and addresses.
func TestRecipes(t *testing.T) {
	t.Parallel()
	requireNamespaces(t)
	testenv.Program(t, "swaks", "swaks")
	all := recipes(t)
	for i := 1; i < len(all); {
		first := i
		for i++; i < len(all) && all[i].continues; i++ {
		}
		chain := all[first:i]
		t.Run(chain[0].title, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			if !chain[0].bare {
				w.follow(all[0])
			}
			w.prepare(chain[0].title)
			for _, r := range chain {
				w.follow(r)
				if r.lines > 15 {
					t.Errorf("%s has %d lines, want at most 15", r.title, r.lines)
				}
			}
			if !chain[0].bare && chain[0].title != "Import a Postfix configuration" { // these replace the initial setup
				w.expectOrdinaryMail(chain[0].title)
			}
		})
	}
}

// prepare sets up what a recipe assumes to exist.
func (w *world) prepare(title string) {
	w.t.Helper()
	must := func(command string) {
		w.t.Helper()
		if out, err := w.run(command); err != nil {
			w.t.Fatalf("%s: %v: %s", command, err, out)
		}
	}
	switch title {
	case "Deliver to Dovecot":
		d := smtptest.DovecotMailboxes(w.t, "ann@corp.example")
		d.Start(w.t)
		must("mkdir /run/dovecot && ln -s " + d.Socket + " /run/dovecot/lmtp")
	case "Reject spam with rspamd":
		err := netns.Within(fmt.Sprintf("/proc/%d/root/run/netns/mx1", w.pid), func() error {
			filtertest.Rspamd(w.t, `worker "normal" { bind_socket = "127.0.0.1:11333"; count = 1; }`, "")
			return nil
		})
		if err != nil {
			w.t.Fatal(err)
		}
		must("until curl -s -o /dev/null http://127.0.0.1:11333/ping; do sleep 0.1; done")
	case "Work around a failing destination", "Stop an account that sends spam", "Back up and restore a single node":
		w.configure(`routers: [{name: branch, if: rcpt.domain == "slow.example", mx: {}, ignore_target_hosts: [private]}]`)
		must("quorumta apply && echo hello | sendmail ann@slow.example")
	case "Use a certificate from certbot":
		testenv.Program(w.t, "certbot", "certbot")
		w.startACME()
	case "Set up three nodes with Let's Encrypt":
		w.startACME()
	}
}
