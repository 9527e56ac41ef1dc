package e2e

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/sendmail"
	"quorumta/smtp/smtptest"
)

// localHost is a cluster whose first node takes mail from the sendmail command.
type localHost struct {
	*harness.Cluster
	// dir holds client.yaml, a link named sendmail and the drop directory, which is drop.
	dir, drop string
}

// startLocalHost starts a localHost with additional settings on every node.
func startLocalHost(t *testing.T, o harness.ClusterOptions, edit func(config []byte) []byte) localHost {
	t.Helper()
	dir, err := os.MkdirTemp("", "local") // socket paths must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	h := localHost{dir: dir, drop: filepath.Join(dir, "drop")}
	for _, err := range []error{
		os.Mkdir(h.drop, 0o700), os.Symlink(binary, dir+"/sendmail"),
		os.WriteFile(dir+"/client.yaml", []byte("nodes: ["+dir+"/smtp]\ndrop: drop\n"), 0o600),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	o.Edit = func(node string, config []byte) []byte {
		text := replaceOnce(t, string(edit(config)), "client.ip in nets.loopback", `client.login != "" || client.ip in nets.loopback`)
		if node == "n1" {
			text = replaceOnce(t, text, "\nlimits:", "\n  - {name: local, address: "+dir+"/smtp, submission: {drop: "+h.drop+"}}\nlimits:")
		}
		return []byte(text)
	}
	h.Cluster = startCluster(t, o)
	return h
}

// Mail that a quota keeps in one node's drop directory is reported at another node, and is found by its recipient.
func TestQueueCommandsReportDropDirectories(t *testing.T) {
	t.Parallel()
	hop := &smtptest.NextHop{OnRcpt: func(smtptest.Message, string) error { return smtptest.ReplyError("451 4.3.0 Later") }}
	h := startLocalHost(t, harness.ClusterOptions{Nodes: 3, Smarthost: hop.Start(t)}, func(config []byte) []byte {
		return harness.AddSettings(config, fmt.Sprintf("applications: [{name: billing, users: [%q], messages: 1/1h}]", strings.TrimSpace(run(t, "id", "-un"))))
	})
	for i := range 3 {
		cmd := exec.Command(h.dir+"/sendmail", "-f", "app@corp.example", fmt.Sprintf("a%d@them.example", i), fmt.Sprintf("b%d@them.example", i))
		cmd.Env = append(os.Environ(), "QUORUMTA_CLIENT="+h.dir+"/client.yaml")
		cmd.Stdin = strings.NewReader("Subject: reminder\n\nx\n")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("sendmail = %v: %s", err, out)
		}
	}
	files, _ := filepath.Glob(h.drop + "/*")
	if len(files) != 2 {
		t.Fatalf("the drop directory has %q, want 2 files", files)
	}
	at := func(line string) []string { return append(strings.Fields(line), "--config", h.Nodes[1].Config) }
	if out := must(t, at("search is:refused to:b2@them.example")...); !strings.Contains(out, "450 4.7.1") {
		t.Errorf("the search prints %q, want the quota's reply", out)
	}
	for _, line := range []string{
		"queue hold --sender app@corp.example", "queue bounce --domain them.example --dry-run", "queue retry --all",
		"queue remove --app billing --search subject:reminder", "queue remove --search to:b2@them.example", "queue remove --if size>0",
	} {
		mustFail(t, 1, "n1: "+h.drop, at(line)...)
	}
	for _, line := range []string{"queue list", "queue count --app billing"} {
		if _, errs, status := command(t, at(line)...); status != 0 || !strings.Contains(errs, "2 matching messages wait") || !strings.Contains(errs, files[0]) {
			t.Errorf("%s: status %d with %q, want 0 and a warning", line, status, errs)
		}
	}
	for _, line := range []string{
		"queue remove --search subject:invoice", "queue remove --app crm", "queue remove --sender x@corp.example", "queue release --all",
	} {
		if _, errs, status := command(t, at(line)...); status != 0 || strings.Contains(errs, "drop directory") {
			t.Errorf("%s: status %d with %q, want no mention of the drop directory", line, status, errs)
		}
	}

	operator := filepath.Join(t.TempDir(), "anna")
	must(t, at("cluster certificate issue anna --role operator --dir "+operator)...)
	var seen string
	waitFor(t, "the operator's command to be accepted", func(context.Context) bool {
		out, errs, status := command(t, "queue", "remove", "--all", "--json", "--admin", h.Nodes[1].Admin, "--credentials", operator)
		seen = out + errs
		return status == 1 && strings.Contains(errs, "2 matching messages wait")
	})
	if seen += must(t, at("audit --json")...); strings.Contains(seen, filepath.Base(files[0])) {
		t.Errorf("an operator can learn a file's name: %s", seen)
	}

	h.Nodes[0].Kill()
	waitFor(t, "the stopped node to be reported as unknown", func(context.Context) bool {
		_, errs, status := command(t, at("queue remove --app billing")...)
		return status == 0 && strings.Contains(errs, "unknown whether further matching mail waits in the drop directory of n1")
	})
}

// The mail in the queue of a real Postfix reaches those whom Postfix has yet to reach, by the same next hops.
func TestPostfixQueueGoesWherePostfixWouldSendIt(t *testing.T) {
	testenv.RequireRoot(t, "runs Postfix")
	var migrated atomic.Bool
	deferPending := func(_ smtptest.Message, to string) error {
		if !migrated.Load() && to != "deputy@else.example" && to != "archive@else.example" {
			return smtptest.ReplyError("451 4.3.0 Later")
		}
		return nil
	}
	hop := &smtptest.NextHop{OnRcpt: deferPending}
	filter := &smtptest.NextHop{OnRcpt: deferPending}
	hopAddress := hop.Start(t)
	filterHop := "smtp:[" + strings.Replace(filter.Start(t), ":", "]:", 1)
	postfix := smtptest.StartPostfix(t, hopAddress,
		"virtual_alias_maps = inline:{ {ann@corp.example = ann@corp.example, deputy@else.example} }",
		"sender_bcc_maps = inline:{copied@shop.example=archive@else.example}",
		"smtpd_sender_restrictions = check_sender_access inline:{ {staging@shop.example = REDIRECT qa@test.example}, {scan@shop.example = FILTER "+filterHop+"} }")
	mails := map[string]string{
		"alias": "ann@corp.example", "copied": "bob@else.example", "staging": "ann@corp.example", "scan": "eve@else.example", "quoted": `"a,b"@else.example`,
	}
	for name, to := range mails {
		if err := testSubmit(postfix.Address, name+"@shop.example", to, "Subject: "+name+"\r\n\r\nx\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	left := t.TempDir()
	waitFor(t, "Postfix to defer every message", func(context.Context) bool {
		count := 0
		_ = filepath.WalkDir(filepath.Join(postfix.Config, "../../queue/deferred"), func(path string, _ fs.DirEntry, _ error) error {
			if text, err := os.ReadFile(path); err == nil && os.WriteFile(filepath.Join(left, filepath.Base(path)), text, 0o700) == nil {
				count++
			}
			return nil
		})
		return count == len(mails)
	})
	h := startLocalHost(t, harness.ClusterOptions{Nodes: 1, Smarthost: hopAddress}, func(config []byte) []byte {
		config = harness.PrependRouter(config, `{name: virtual, if: 'rcpt.address == "ann@corp.example"', redirect: {data: '"ann@corp.example, deputy@else.example"'}}`)
		return harness.AddSettings(config, `policy.content: [{name: bcc, if: 'sender.local == "copied"', copy: archive@else.example}]`)
	})
	migrated.Store(true)
	t.Setenv("QUORUMTA_CLIENT", h.dir+"/client.yaml")
	if status := sendmail.Run([]string{"quorumta-client", "postfix", left}); status != 0 {
		t.Fatalf("quorumta-client postfix exits with %d", status)
	}
	waitFor(t, "an empty queue", func(context.Context) bool {
		return strings.HasPrefix(must(t, "queue", "count", "--config", h.Nodes[0].Config), "total 0")
	})
	for server, want := range map[*smtptest.NextHop][]string{
		filter: {"scan eve@else.example"},
		hop: {
			"alias ann@corp.example", "alias deputy@else.example", "copied archive@else.example", "copied bob@else.example",
			"quoted a,b@else.example", "staging qa@test.example",
		},
	} {
		var got []string
		for _, m := range server.Messages() {
			for _, to := range m.To {
				got = append(got, strings.TrimSuffix(m.From, "@shop.example")+" "+to)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("Postfix and the node together have sent %q, want %q", got, want)
		}
	}
}
