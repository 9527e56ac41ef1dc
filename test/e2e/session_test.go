package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// "test session" shows the result of each rule and gives the same replies as a node.
func TestSessionShowsRules(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	t.Parallel()
	dir, file, text := initSingleNode(t)
	before, _, _ := strings.Cut(text, "policy:")
	end := strings.Index(text, "routers:")
	rules := `policy:
  connect:
    - {name: slow, if: client.listener == "other", delay: 5s}
  rcpt:
    - {name: login, if: client.login == "ann" && client.tls, do: accept}
    - {name: trial, if: sender.domain == "example.net", do: reject, dry_run: true}
    - {name: spam, if: sender.local == "spam", do: reject, reply: 554 5.7.1 No spam}
    - {name: look, if: rcpt.local == "odd", do: hold}
    - {name: ours, if: rcpt.domain == "example.org", do: accept}
  content:
    - {name: team, if: 'header["Subject"] == "x"', set: {team: red}}
`
	changed := before + rules + text[end:]
	if err := os.WriteFile(file, []byte(changed), 0o600); err != nil {
		t.Fatal(err)
	}
	dialogue := filepath.Join(dir, "dialogue")
	input := "EHLO x\r\nMAIL FROM:<spam@example.net>\nRCPT TO:<b@example.org>\nDATA\nSubject: passed over\n.\nRSET\n" +
		"MAIL FROM:<a@example.net>\nRCPT TO:<b@elsewhere.example>\nRCPT TO:<odd@example.org>\nDATA\nSubject: x\n\nx\n.\nQUIT\n"
	if err := os.WriteFile(dialogue, []byte(input), 0o600); err != nil {
		t.Fatal(err)
	}
	out := must(t, "test", "session", "--config", file, "--from", "192.0.2.1", dialogue)
	for _, want := range []string{
		"connect: slow does not match", "rcpt: trial matches: reject 550 5.7.1 Refused by policy\n",
		"rcpt: spam matches: reject 554 5.7.1 No spam\n< 554 5.7.1 No spam",
		"< 550 5.7.1 Relaying denied", "rcpt: look matches: hold\n< 250", "accepted: from <a@example.net>",
		"to <odd@example.org>\n    look puts it on hold", "content: team matches, continuing with the next rule\n", "    team sets team: red", "< 221 ",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing", want)
		}
	}
	if t.Failed() || strings.Contains(out, "passed over") {
		t.Errorf("unexpected test session output:\n%s", out)
	}
	if out := must(t, "test", "session", "--config", file,
		"--from", "192.0.2.1", "--tls", "--login", "Ann", dialogue); !strings.Contains(out, "login matches: accept") {
		t.Errorf("test session with --login printed\n%s\nwant rule login to accept", out)
	}
	if _, errs, status := command(t, "test", "session", "--config", file, "--from", "somewhere", dialogue); status == 0 ||
		!strings.Contains(errs, "not a valid IP address") {
		t.Errorf("test session with an invalid --from exited with %d: %s; want an error about the address", status, errs)
	}
}

// check reports an open relay and names the rule that causes it.
func TestCheckFailsForAnOpenRelay(t *testing.T) {
	t.Parallel()
	_, file, text := initSingleNode(t)
	if _, errs, status := command(t, "check", "--config", file); status != 0 || strings.Contains(errs, "open relay") {
		t.Fatalf("check of the generated file exited with %d: %s; want 0 and no open relay", status, errs)
	}
	changed := strings.Replace(text, "  rcpt: ", "  rcpt:\n    - {name: friends, if: client.ip in nets.loopback, do: accept}\n    - {name: all, if: dns.takes_mail(sender.domain), do: accept}\n    # ", 1)
	if err := os.WriteFile(file, []byte(changed), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, errs, status := command(t, "check", "--config", file); status != 1 || !strings.Contains(errs, "is an open relay: policy rule all lets") {
		t.Errorf("check exited with %d: %s; want 1 and the open relay", status, errs)
	}
}

// initSingleNode runs init for one node and returns the directory, the configuration's path and its text.
func initSingleNode(t *testing.T) (dir, file, text string) {
	t.Helper()
	dir = t.TempDir()
	must(t, "init", "--dir", dir, "--nodes", "1")
	file = filepath.Join(dir, "n1", "quorumta.yaml")
	written, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return dir, file, string(written)
}
