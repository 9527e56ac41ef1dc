package e2e

import (
	"context"
	"fmt"
	"net"
	"net/smtp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"quorumta/bench/harness"
)

// scriptLine is a command line with its exit status, and regular expressions for all of its output.
type scriptLine struct {
	line           string
	status         int
	stdout, stderr string
}

// Parts of the output of a scriptLine.
const (
	anyOutput    = `(?s).*`
	bankMessage  = `ID .*\n.* ann@bank\.example .*\n`
	bankRefusal  = `REJECTED .*\n.* news@bank\.example .*\n`
	harbourMatch = `(?s).*part of a name.*@harbour-foods\.example.*`
)

// releasedLines give the same results as in 69335cf9.
var releasedLines = []scriptLine{
	{"search to:bank.example", 0, bankMessage, ""},
	{"search from:bank.example is:refused", 0, bankRefusal, ""},
	{"search bank.example", 0, bankMessage, bankRefusal},
	{"search subject:Invoice*", 0, bankMessage, ""},
	{"search subject:*sale*", 0, `ID .*\n.* ann@databank\.example .*\n`, ""},
	{"search is:held --limit 1 --limit 50", 0, `ID .*\n(.* ann@.*\n){3}`, ""},
	{"search to:bank.example --credentials unused", 0, bankMessage, ""},
	{"queue list --search subject:Invoice*", 0, `(?s).*ann@bank\.example.*`, ""},
	{"events --since 2020-01-06 --until 00:00", 0, anyOutput, anyOutput},
	{"cluster wait --local --wait 1ns --wait 3m", 0, anyOutput, anyOutput},
	{"queue remove --dry-run --reason cron --reason incident --search subject:*sale*", 0, `(?s).*would change 1 .*`, anyOutput},
	{"queue remove --dry-run --search=-to:bank.example", 0, `(?s).*would change 2 .*`, anyOutput},
	{"queue remove --dry-run --search=-to:tabank.example", 0, `(?s).*would change 3 .*`, anyOutput},
	{"queue remove --dry-run --search=-to:nobody", 0, `(?s).*would change 3 .*`, anyOutput},
}

// correctedLines did not do what was meant in 69335cf9.
var correctedLines = []scriptLine{
	{"search to:harbour", 0, "", harbourMatch},
	{"search from:harbour is:refused", 0, "", harbourMatch},
	{"search to:harbour --json", 0, `(?s).*"messages": ?\[\].*"partial".*harbour-foods.*`, ""},
	{"search to:bank.example --config /dev/null", 0, bankMessage, ""},
	{"queue remove --domain a.example --domain bank.example", 2, "", `(?s).*only once.*`},
	{"queue remove --search subject:Invoice*", 1, "", `(?s).*patterns are not supported.*`},
	{"queue remove --search=-subject:*sale*", 1, "", `(?s).*patterns are not supported.*`},
	{"queue remove --search since:2020-01-06\tuntil:00:00", 1, "", `(?s).*needs a day.*`},
	{"queue remove --search=-to:harbour", 1, "", `(?s).*only a part of "ann@harbour-foods\.example".*`},
	{"queue bounce --search=-foods.example", 1, "", `(?s).*only a part of "ann@harbour-foods\.example".*`},
	{"queue remove --search=-from:shop", 1, "", `(?s).*only a part of "app@shop\.example".*`},
	{"search is:held", 0, `ID .*\n(.* ann@.*\n){3}`, ""},
}

// Command lines in scripts keep their exit status and output.
func TestScriptsStayCompatible(t *testing.T) {
	t.Parallel()
	access := filepath.Join(t.TempDir(), "access")
	writeSecret(t, access, "127.0.1 RELAY\n127.0.1.7 HOLD\n127.0.2 HOLD\n")
	n := startCluster(t, harness.ClusterOptions{Nodes: 1, Edit: func(_ string, config []byte) []byte {
		text := replaceOnce(t, string(config),
			"{name: loopback, if: client.ip in nets.loopback, do: accept}", "{name: clients, verdict: lookups.access.find(client.ip)}")
		return fmt.Appendf(nil, "%s\nlookups: [{name: access, file: %q}]\n", text, access)
	}}).Nodes[0]
	for domain, subject := range map[string]string{"bank.example": "Invoice 7", "databank.example": "Big sale", "harbour-foods.example": "Menu"} {
		if err := submitAsClient(n, "127.0.1.7", "app@shop.example", "ann@"+domain, subject); err != nil {
			t.Fatalf("a held device of a relaying network: %v", err)
		}
		if err := submitAsClient(n, "127.0.2.9", "news@"+domain, "bob@far.example", "News"); err == nil || !strings.HasPrefix(err.Error(), "550") {
			t.Fatalf("a held outside network: %v, want 550", err)
		}
	}
	waitFor(t, "rejections that name the hold", func(context.Context) bool {
		return strings.Count(eventually(t, n, "search", "is:refused"), "clients (a hold does not permit relaying)") == 3
	})
	runScript(t, n, releasedLines...)
	runScript(t, n, correctedLines...)

	errs := stderrOnTerminal(t, "search", "bank.example", "--credentials", "unused", "--config", n.Config)
	for _, want := range []string{"--credentials has no effect", "ann@databank.example", "news@databank.example", "news@bank.example"} {
		if strings.Count(errs, want) != 1 {
			t.Errorf("a search on a terminal printed %q, want %q once", errs, want)
		}
	}

	runScript(t, n,
		scriptLine{"queue release --all", 0, `.* 3 messages.*\n`, anyOutput},
		scriptLine{"search client:127.0.2.9", 0, "", anyOutput}, // the release has relayed nothing for the outside network
		scriptLine{"check", 0, anyOutput, `(?s).*holds the mail that 127\.0\.2 sends.*`},
	)
	writeSecret(t, access, "")
	runScript(t, n,
		scriptLine{"check", 1, "", `(?s).*last accepted version.*`},
		scriptLine{"check --force", 0, `.* is fine except for .*\n`, anyOutput},
	)
}

// runScript runs command lines against a node, and checks their results.
func runScript(t *testing.T, n *harness.Node, lines ...scriptLine) {
	t.Helper()
	matches := func(pattern, text string) bool { return regexp.MustCompile(`^(?:` + pattern + `)$`).MatchString(text) }
	for _, want := range lines {
		out, errs, status := command(t, append(strings.Split(want.line, " "), "--config", n.Config)...)
		if status != want.status || !matches(want.stdout, out) || !matches(want.stderr, errs) {
			t.Errorf("%s: exit status %d, output %q, errors %q; want %d, %#q, %#q", want.line, status, out, errs, want.status, want.stdout, want.stderr)
		}
	}
}

// submitAsClient sends a message from a loopback address.
func submitAsClient(n *harness.Node, client, from, to, subject string) error {
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(client)}}
	conn, err := dialer.Dial("tcp", n.SMTP)
	if err != nil {
		return err
	}
	defer conn.Close()
	c, err := smtp.NewClient(conn, "localhost")
	if err != nil {
		return err
	}
	if err := c.Mail(from); err != nil {
		return err
	}
	if err := c.Rcpt(to); err != nil {
		return err
	}
	w, err := c.Data()
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "Subject: %s\r\n\r\nHello\r\n", subject)
	return w.Close()
}

// stderrOnTerminal runs quorumta with a pseudoterminal as its standard output, and returns its standard error.
func stderrOnTerminal(t *testing.T, args ...string) string {
	t.Helper()
	terminal, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	var errs strings.Builder
	cmd := exec.CommandContext(t.Context(), binary, args...)
	cmd.Stdout = terminal
	cmd.Stderr = &errs
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v: %v: %s", args, err, &errs)
	}
	return errs.String()
}
