package e2e

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
)

// checkDigestIsPrivate checks that neither a viewer nor a restricted witness learns the digest of the pushed
// configuration, and that both can still compare the nodes with it.
func checkDigestIsPrivate(t *testing.T, full, witness *harness.Node) {
	t.Helper()
	digest := status(t, full.Config).Configurations[1].Digest
	waitFor(t, "the witness to lose the digest", func(context.Context) bool {
		return !strings.Contains(must(t, "cluster", "status", "--json", "--config", witness.Config), digest)
	})
	credentials := filepath.Join(t.TempDir(), "viewer")
	must(t, "cluster", "certificate", "issue", "eve", "--role", "viewer", "--dir", credentials, "--config", full.Config)
	asViewer := []string{"--json", "--admin", full.Admin, "--credentials", credentials}
	text := must(t, append([]string{"cluster", "status"}, asViewer...)...)
	if strings.Contains(text+must(t, append([]string{"cluster", "config", "show"}, asViewer...)...), digest) {
		t.Error("a viewer gets the configuration's digest")
	}
	var s api.Status
	decode(t, text, &s)
	if keyed := s.Configurations[1].Digest; keyed == "" || s.Nodes[0].Configuration.Digest != keyed {
		t.Errorf("a viewer cannot tell that n1 runs the pushed configuration:\n%s", text)
	}
}

func TestLifeCycleOfEncryptionKeys(t *testing.T) {
	t.Parallel()
	hop := newDeferringHop()
	o := harness.ClusterOptions{Nodes: 1, Smarthost: hop.Start(t), Edit: func(_ string, config []byte) []byte {
		return []byte(replaceOnce(t, string(config), "keep: {", "keep: {content: 1d, "))
	}}
	n := startCluster(t, o).Nodes[0]
	on := func(words ...string) []string { return append(words, "--config", n.Config) }
	send := func(to string) {
		t.Helper()
		if err := testSubmit(n.SMTP, "a@us.example", to, "Subject: x\r\n\r\nhi\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	load := func(keys ...string) {
		t.Helper()
		installKeys(t, n.Config, keys...)
		must(t, on("reload")...)
	}
	old := generateKey(t)
	fresh := generateKey(t)

	// Retained and queued mail from before encryption is counted.
	send("now@x.example")
	send("later@x.example")
	waitFor(t, "the delivery", func(context.Context) bool { return len(hop.Messages()) == 1 })
	load(old.Key)
	awaitActiveKey(t, old.ID, n)
	waitFor(t, "two unencrypted messages", func(context.Context) bool { return status(t, n.Config).Encryption.UnencryptedMessages == 2 })
	send("later@y.example")

	// A retired key only decrypts.
	load(old.Key, fresh.Key)
	awaitActiveKey(t, fresh.ID, n)
	load(fresh.Key, old.Key)
	if e := status(t, n.Config).Encryption; e.Active != fresh.ID || e.Pending != "" || !slices.Equal(e.ReadOnly, []string{old.ID}) {
		t.Errorf("with the retired key last, the keys are %+v", e)
	}
	backup := filepath.Join(t.TempDir(), "backup")
	_, warnings, _ := command(t, on("cluster", "backup", backup)...)
	if text := must(t, "cluster", "inspect", backup); !strings.Contains(warnings, "2 messages") || !strings.Contains(text, "2 messages are unencrypted") {
		t.Errorf("the unencrypted part of the backup is not reported:\n%s%s", warnings, text)
	}
	if !strings.Contains(fileText(t, backup), "retired:"+old.ID) {
		t.Error("the backup does not record the retired key")
	}
	must(t, on("encryption", "reactivate-key", old.ID)...)
	awaitActiveKey(t, old.ID, n)

	// The key disappears from its file, and the node is not reloaded.
	last := generateKey(t)
	installKeys(t, n.Config, fresh.Key, last.Key)
	waitFor(t, "the alert", func(context.Context) bool {
		return slices.ContainsFunc(status(t, n.Config).Alerts, func(a api.Alert) bool { return a.Name == "QuorumtaEncryptionKeyOnlyInMemory" })
	})
	expectFailure(t, "only in its memory", on("cluster", "drain", n.Name)...)
	expectFailure(t, "only in its memory", on("cluster", "wait", "--spare", "--wait", "3s")...)
	if out, errs, _ := command(t, on("check")...); !strings.Contains(out+errs, "still needs key "+old.ID) {
		t.Errorf("check does not name the missing key:\n%s%s", out, errs)
	}

	// The key is lost, and its message is found and removed.
	if err := errors.Join(n.Stop(t.Context()), n.Start()); err != nil {
		t.Fatal(err)
	}
	eventually(t, n, "encryption", "abandon-key", old.ID)
	awaitActiveKey(t, last.ID, n)
	must(t, on("cluster", "wait")...)
	list := func(flags ...string) []api.Message {
		var l api.ListResponse
		decode(t, must(t, append(on("queue", "list", "--json"), flags...)...), &l)
		return l.Messages
	}
	lost := list("--encryption-key", old.ID)
	if len(lost) != 1 {
		t.Fatalf("the lost key selects %+v, want one message", lost)
	}
	id := string(lost[0].ID)
	waitFor(t, "the wait reason", func(context.Context) bool {
		return strings.Contains(must(t, on("queue", "show", id)...), "missing encryption key ("+old.ID)
	})
	expectFailure(t, old.ID+" is missing", on("queue", "bounce", id)...)
	if len(list("--state", "held")) > 0 {
		t.Error("the failed bounce has left the message on hold")
	}
	must(t, on("queue", "remove", "--encryption-key", old.ID)...)
	if left := list(); len(left) != 1 || len(list("--encryption-key", "none")) != 1 {
		t.Errorf("the queue has %+v, want only the unencrypted message", left)
	}
}
