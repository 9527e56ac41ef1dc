package importcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/smtp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/testenv"
	"quorumta/migrate"
	"quorumta/smtp/smtptest"
)

// sink runs a next hop that accepts all mail, and returns its address.
func sink(t *testing.T) string {
	t.Helper()
	program := testenv.RequireProgram(t, "postfix", "smtp-sink")
	address := testenv.ReserveAddress(t).String()
	cmd := exec.CommandContext(t.Context(), program, "-u", "nobody", address, "100")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	return address
}

// offer sends a message from the client's IP address and returns the number of rejected recipients.
func offer(t *testing.T, server, client, sender string, to ...string) (refused int) {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(client)}}
	conn, err := dialer.DialContext(t.Context(), "tcp", server)
	if err != nil {
		t.Fatal(err)
	}
	c, err := smtp.NewClient(conn, "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	if err := c.Mail(sender); err != nil {
		return len(to)
	}
	for _, a := range to {
		if c.Rcpt(a) != nil {
			refused++
		}
	}
	if refused == len(to) {
		return refused
	}
	w, err := c.Data()
	if err != nil {
		t.Fatal(err)
	}
	if _, err = fmt.Fprintf(w, "From: <%s>\r\nSubject: hello\r\n\r\n%s",
		sender, strings.Repeat("hello\r\n", 1+2000*strings.Count(sender, "large"))); err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return refused
}

// importConfig converts the server's configuration and returns the path of the result. It also creates the
// files that the result names.
func importConfig(t *testing.T, server *smtptest.ExternalServer) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"ca.pem", "n1.pem", "n1.key"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(dir, "new.yaml")
	var out bytes.Buffer
	s, o := cli.Streams{Out: &out, Err: &out}, outputFlags{Out: path}
	err := (&eximCmd{Config: server.Config, outputFlags: o}).Run(s, passesCheck)
	if filepath.Base(server.Config) == "main.cf" {
		_ = os.Remove(path)
		err = (&postfixCmd{Main: server.Config, outputFlags: o}).Run(s, passesCheck)
	}
	if err != nil {
		t.Fatalf("import failed: %v: %s", err, out.String())
	}
	return path
}

// awaitComparison repeats "import compare" until the log covers n recipients, and returns its output.
func awaitComparison(t *testing.T, config, log string, n int) string {
	t.Helper()
	start := fmt.Sprintf("of %d recipients, ", n)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var out bytes.Buffer
	testenv.Retry(t, time.Minute, 100*time.Millisecond, func() error {
		out.Reset()
		c := compareCmd{Config: config, Logs: []string{log}}
		err := c.Run(ctx, cli.Streams{Out: &out, Err: &out})
		if !strings.HasPrefix(out.String(), start) || (err != nil && !errors.Is(err, exitDiffers)) {
			return fmt.Errorf("got error %v, want a comparison of %d recipients:\n%s", err, n, out.String())
		}
		return nil
	})
	return out.String()
}

// differences returns the groups in a comparison's output, without their log lines.
func differences(text string) []string {
	var all []string
	for _, m := range regexp.MustCompile(`(?m)^\d+: (.*)$`).FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	return all
}

// checkDifferences verifies that a comparison found exactly the given differences.
func checkDifferences(t *testing.T, text string, want ...string) {
	t.Helper()
	got := differences(text)
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("found\n%s\nwant\n%s\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"), text)
	}
}

// edit applies pairs of old and new strings to a file.
func edit(t *testing.T, path string, pairs ...string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(pairs); i += 2 {
		if !strings.Contains(string(text), pairs[i]) {
			t.Fatalf("%q is not in\n%s", pairs[i], text)
		}
	}
	if err := os.WriteFile(path, []byte(strings.NewReplacer(pairs...).Replace(string(text))), 0o600); err != nil {
		t.Fatal(err)
	}
}

// The log of a real Postfix shows no differences against its imported configuration. After edits, exactly the
// resulting differences are found.
func TestCompareWithRealPostfix(t *testing.T) {
	hop, tables := sink(t), t.TempDir()
	file := func(name string) string { return filepath.Join(tables, name) }
	if err := os.Chmod(tables, 0o755); err != nil { // Postfix's unprivileged users read the tables
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Dir(tables), 0o755); err != nil {
		t.Fatal(err)
	}
	_, port, _ := net.SplitHostPort(hop)
	for name, text := range map[string]string{
		"aliases":    "info@ours.example ann@ours.example\nall@ours.example ann@ours.example, ben@ours.example\n",
		"recipients": "ann@ours.example ok\nben@ours.example ok\ncat@ours.example ok\n",
		"transport":  "ours.example smtp:[127.0.0.1]:" + port + "\n",
		"senders":    "spam.example REJECT no spam\n",
		"canonical":  "old@ours.example cat@ours.example\n",
	} {
		if err := os.WriteFile(file(name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	server := smtptest.StartPostfix(t, hop,
		"relay_domains = ours.example", "mynetworks = 127.0.0.1/32, 127.0.0.4/32", "maillog_file = "+file("log"), "maillog_file_prefixes = "+tables,
		"virtual_alias_maps = texthash:"+file("aliases"), "relay_recipient_maps = texthash:"+file("recipients"), "transport_maps = texthash:"+file("transport"),
		"recipient_canonical_maps = texthash:"+file("canonical"),
		"smtpd_recipient_restrictions = check_sender_access texthash:"+file("senders")+", permit_mynetworks, reject_unauth_destination")
	n := 0
	for i := range 20 {
		external := []string{
			"info@ours.example", "all@ours.example", "cat@ours.example", "old@ours.example", "nobody@ours.example", fmt.Sprintf("x%d@far.example", i),
		}
		if refused := offer(t, server.Address, "127.0.0.2", "joe@a.example", external...); refused != 2 {
			t.Fatalf("%d recipients of an outside client were rejected, want 2", refused)
		}
		if refused := offer(t, server.Address, "127.0.0.1", "ann@ours.example", "y@far.example", "cat@ours.example"); refused != 0 {
			t.Fatalf("%d recipients of an inside client were rejected, want 0", refused)
		}
		n += len(external) + 1 + 2 // one alias expands to two recipients
	}
	n += offer(t, server.Address, "127.0.0.2", "x@spam.example", "ann@ours.example")
	n += 1 + offer(t, server.Address, "127.0.0.2", "large@a.example", "ann@ours.example")
	n += 1 + offer(t, server.Address, "127.0.0.4", "ann@ours.example", "y@far.example")
	config := importConfig(t, server)
	if got := differences(awaitComparison(t, config, file("log"), n)); len(got) > 0 {
		text, _ := os.ReadFile(config)
		t.Fatalf("want no differences, got:\n%s\n%s", strings.Join(got, "\n"), text)
	}

	edit(t, config, "["+hop+"]", "[127.0.0.9:26]", "127.0.0.4/32", "127.0.0.5/32", "message: 20000000", "message: 10000")
	edit(t, file("aliases"), "ann@ours.example, ben", "dan@ours.example, ann@ours.example, ben")
	edit(t, file("recipients"), "cat@", "@ours.example ok\ncat@")
	edit(t, file("senders"), "spam.", "other.")
	edit(t, file("canonical"), "cat@", "ben@")
	checkDifferences(t, awaitComparison(t, config, file("log"), n),
		"refused with 550 5.1.1 Recipient address rejected: User unknown in relay recipient table by the old relay, accepted now (rule rest)",
		"refused with 554 5.7.1 Sender address rejected: no spam by the old relay, accepted now (rule rest)",
		"sent to "+hop+" by the old relay, sent to 127.0.0.9:26 now (router relayhost)",
		"sent to "+hop+" by the old relay, sent to other recipients: ben@ours.example now (router transport)",
		"sent to no additional recipient by the old relay, sent to dan@ours.example as well now (router transport)",
		"accepted by the old relay, refused with 454 4.7.1 Relay access denied now (rule relay)",
		"accepted by the old relay, refused with 552 5.3.4 more than 10000 bytes now (limits.message)",
	)

	t.Setenv("MAIL_CONFIG", filepath.Dir(server.Config))
	for client, want := range map[string]string{"127.0.0.4": "250 ", "127.0.0.2": "454 "} {
		r := migrate.LogRecipient{Program: "Postfix", IP: client, Sender: "joe@a.example", Original: "y@far.example"}
		if got := queryOldServer(t.Context(), &r); !strings.HasPrefix(got, want) {
			t.Errorf("queryOldServer() for client %s = %q, want prefix %q", client, got, want)
		}
	}
}

// The same comparison as for Postfix, with a real Exim.
func TestCompareWithRealExim(t *testing.T) {
	t.Parallel()
	hop, logs := sink(t), t.TempDir()
	testenv.RequireUser(t, "exim4-base", "Debian-exim")
	for _, command := range [][]string{{"chown", "Debian-exim", logs}, {"chmod", "755", filepath.Dir(logs)}} {
		if out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("preparing the log directory failed: %v: %s", err, out)
		}
	}
	server := smtptest.StartExim(t, hop, "log_file_path = "+logs+"/%slog\nlog_selector = +outgoing_port")
	n := 0
	for i := range 20 {
		to := []string{"ann@them.example", "no@them.example", fmt.Sprintf("x%d@far.example", i), "y@near.example"}
		if refused := offer(t, server.Address, "127.0.0.2", "joe@a.example", to...); refused != 1 {
			t.Fatalf("%d recipients were rejected, want 1", refused)
		}
		n += len(to)
	}
	config := importConfig(t, server)
	if got := differences(awaitComparison(t, config, logs+"/mainlog", n)); len(got) > 0 {
		text, _ := os.ReadFile(config)
		t.Fatalf("want no differences, got:\n%s\n%s", strings.Join(got, "\n"), text)
	}
	edit(t, config, `"no@them.example"`, `"none@them.example"`,
		"routers:\n", "routers:\n  - {name: near, if: rcpt.domain == \"near.example\", hosts: [127.0.0.9]}\n")
	checkDifferences(t, awaitComparison(t, config, logs+"/mainlog", n),
		"refused with 550 by the old relay, accepted now (rule accept 23)",
		"sent to "+hop+" by the old relay, sent to 127.0.0.9 now (router near)",
	)
}
