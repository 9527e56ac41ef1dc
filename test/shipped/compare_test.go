package shipped

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

var (
	seed         = flag.Uint64("seed", 1, "seed of the generated sessions")
	combinations = flag.Int("combinations", 30, "number of sessions that combine several quirks")
)

// inPrivateNetwork reports whether the test is running in its own network namespace, where the shipped ports are
// free and every address is local. If not, it runs the test in one.
func inPrivateNetwork(t *testing.T, program string) bool {
	const variable = "QUORUMTA_TEST_PRIVATE_NETWORK"
	if os.Getenv(variable) != "" {
		return true
	}
	testenv.RequireRoot(t, "it creates a network namespace")
	const script = `"$0" link set lo up && "$0" route add local 0.0.0.0/0 dev lo table local && exec "$@"`
	_, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	cmd := exec.CommandContext(t.Context(), testenv.RequireProgram(t, "util-linux", "unshare", "--net", "true"),
		"--net", "/bin/sh", "-c", script, testenv.RequireProgram(t, "iproute2", "ip"),
		os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$/"+subtests, fmt.Sprint("-seed=", *seed), fmt.Sprint("-combinations=", *combinations))
	cmd.Env = append(os.Environ(), variable+"=1", "QUORUMTA_BIN="+program, "CI=true")
	out, err := cmd.CombinedOutput()
	t.Logf("\n%s", out)
	must(t, err)
	return false
}

// outcome is what a session has led to.
type outcome struct {
	replies []string
	// mail holds the envelope and the lines of the mail that has left, without the relay's Received header.
	mail []string
}

// ownFields matches the relay's trace header, and emptyBody the optional empty line before no body at all.
var (
	ownFields = regexp.MustCompile(`^Received: .*\n(?:[ \t].*\n)*`)
	emptyBody = regexp.MustCompile(`^((?:[^\r].*\n)*)\r\n(\.\r\n)$`)
)

// playAll returns the outcome of each session.
func playAll(t *testing.T, c client, h *hop, sessions []session) []outcome {
	all := make([]outcome, len(sessions))
	for i, s := range sessions {
		all[i].replies = c.play(t, s)
	}
	for i, s := range sessions {
		waitFor(t, "the mail of "+s.String(), func() bool { return !isAccepted(all[i].replies) || len(h.messages(s.id)) > 0 })
		for _, m := range h.messages(s.id) {
			content := emptyBody.ReplaceAllString(ownFields.ReplaceAllString(m.content, ""), "$1$2")
			all[i].mail = slices.Concat(all[i].mail, m.envelope, strings.Split(strings.ReplaceAll(content, "\x00", `\0`), "\r\n"))
		}
	}
	return all
}

// difference holds what only Postfix does, and what only quorumta does.
type difference [2][]string

// compare returns the first replies that differ, or else the lines of the mail that do.
func compare(theirs, ours outcome) difference {
	for i := range min(len(theirs.replies), len(ours.replies)) {
		if theirs.replies[i] != ours.replies[i] {
			return difference{{theirs.replies[i]}, {ours.replies[i]}}
		}
	}
	var d difference
	rest := ours.mail
	for _, line := range theirs.mail {
		i := slices.Index(rest, line)
		if i < 0 {
			d[0] = append(d[0], line)
			continue
		}
		d[1] = append(d[1], rest[:i]...)
		rest = rest[i+1:]
	}
	d[1] = append(d[1], rest...)
	return d
}

// claim is a code span in the manual's table: text that appears on one side of a difference.
type claim struct {
	row  string
	side int
	text string
}

// table records for each claim whether it has been observed.
type table map[claim]bool

// readTable returns the claims of the manual.
func readTable(t *testing.T) table {
	_, section, _ := strings.Cut(read(t, root+"docs/internals/postfix-differences.md"), "| Input | Postfix | quorumta |\n| --- | --- | --- |\n")
	section, _, _ = strings.Cut(section, "\n\n")
	claims := table{}
	for line := range strings.Lines(section) {
		cells := strings.Split(line, "|")
		before := len(claims)
		for side, cell := range cells[2:4] {
			for _, span := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(cell, -1) {
				claims[claim{strings.TrimSpace(cells[1]), side, span[1]}] = false
			}
		}
		if len(claims) == before {
			t.Errorf("this row has no code span that could be checked: %s", line)
		}
	}
	return claims
}

// explains reports whether each line of d contains a claim of one of the rows.
func (claims table) explains(rows []string, d difference) bool {
	for side, lines := range d {
		for _, line := range lines {
			explained := false
			for c := range claims {
				if c.side == side && slices.Contains(rows, c.row) && strings.Contains(line, c.text) {
					claims[c] = true
					explained = true
				}
			}
			if !explained {
				return false
			}
		}
	}
	return true
}

// Every shipped configuration treats a trusted device as Postfix does, except as the manual says. None is an open
// relay, even through a Postfix that trusts it, or lets a message be smuggled.
func TestShippedConfigurations(t *testing.T) {
	testenv.RequireProgram(t, "postfix", "postfix")
	program := testenv.Binary(t)
	if !inPrivateNetwork(t, program) {
		return
	}
	sessions := generateSessions(*seed, *combinations)
	h := startHop(t)
	postfix := smtptest.StartPostfix(t, h.address, "myhostname = "+hostname,
		"mynetworks = "+deviceNetwork, "smtpd_recipient_restrictions =", "in_flow_delay = 0")
	theirs := playAll(t, client{source: deviceAddress, server: postfix.Address, domain: "else.example"}, h, sessions)
	for i, s := range sessions {
		if len(s.quirks) == 1 && s.row == "" && isAccepted(theirs[i].replies) == slices.Contains(rejected, s.quirks[0]) {
			t.Errorf("%s is in the wrong list: Postfix replies %q", s, theirs[i].replies)
		}
	}
	claims := readTable(t)
	internal := startInternalServer(t)
	checkRecipes(t, program, internal)
	compared := 0
	for _, c := range configurations {
		t.Run(strings.ReplaceAll(c.name, "/", " "), func(t *testing.T) {
			r := c.start(t, program, internal)
			if !c.strict {
				c.checkDifferences(t, claims, sessions, theirs, playAll(t, r.device, r.hop, sessions))
			}
			c.checkSafety(t, r)
			c.checkClosedBehind(t, r, internal)
			compared++
		})
	}
	for c, observed := range claims {
		if !observed && compared == len(configurations) {
			t.Errorf("the manual has %q in the row %q, but no session shows that", c.text, c.row)
		}
	}
}

// checkDifferences reports the differences that the manual does not explain.
func (c configuration) checkDifferences(t *testing.T, claims table, sessions []session, theirs, ours []outcome) {
	for i, s := range sessions {
		rows := []string{s.row}
		for _, q := range s.quirks {
			rows = append(rows, c.rows[q])
		}
		if d := compare(theirs[i], ours[i]); !claims.explains(rows, d) {
			t.Errorf("%s: only Postfix has %.80q, and only quorumta has %.80q", s, d[0], d[1])
		}
	}
}
