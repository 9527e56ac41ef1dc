package e2e

import (
	"path/filepath"
	"strings"
	"testing"
)

// The entries for past traffic replace the rule that the command names. They accept that traffic and nothing else.
func TestLockDownWithEntries(t *testing.T) {
	t.Parallel()
	c, server, _ := startTrustingRelay(t)
	config := c.Nodes[0].Config
	const to = "x@else.example"
	past := []clientMail{
		{address: "127.1.0.1", from: "scan@corp.example", to: to},
		{address: "127.1.0.2", from: "scan@corp.example", to: to},
		{address: "127.1.0.3", from: "", to: to},
		{address: "127.1.0.4", from: "cron@legacy.example", to: to},
		{address: "127.1.0.4", from: "o'hara@corp.example", to: "ann@corp.example"},
		{address: "127.1.0.5", from: "jörg@müller.example", to: to},
		{address: "127.1.0.5", from: `"a, b: \\"@corp.example`, to: to},
		{address: "127.1.0.5", from: "root@[192.0.2.1]", to: to},
		{address: "127.2.0.1", tls: true, login: "ann", password: "sesame", from: "ann@corp.example", to: to},
		{address: "127.3.0.1", from: "new@else.example", to: "ann@corp.example"},
	}
	foreign := []clientMail{
		{address: "127.1.9.9", from: "scan@corp.example", to: to},
		{address: "127.1.0.1", from: "ceo@corp.example", to: to},
		{address: "127.1.0.3", from: "ceo@corp.example", to: to},
		{address: "127.2.0.1", tls: true, login: "bob", password: "sesame", from: "ann@corp.example", to: to},
		{address: "127.3.0.1", from: "new@else.example", to: to},
	}
	for _, m := range past {
		if code := m.send(t, server, "before"); code != 0 {
			t.Fatalf("%+v got %d", m, code)
		}
	}
	entries, notes, _ := command(t, "clients", "--applications", "--config", config)
	if !strings.Contains(notes, "Remove rule relay from") || strings.Contains(notes, "inbound") || strings.Count(entries, "\n- name: ") != 5 {
		t.Fatalf("want 5 entries, and the advice to remove only the rule relay:\n%s%s", entries, notes)
	}
	if text := "127.1.0.0/16 (nets.trusted) is narrowed to the addresses that sent mail: 127.1.0.1, 127.1.0.2"; !strings.Contains(entries, text) {
		t.Errorf("the output lacks %q:\n%s", text, entries)
	}
	const broadRule = `    - {name: relay, if: 'client.ip in nets.trusted || client.login != "" || client.certificate != ""', do: accept}` + "\n"
	path := changedConfig(t, config, "policy:\n  rcpt:\n"+broadRule, "applications: [{include: clients.yaml}]\npolicy:\n  rcpt:\n")
	writeSecret(t, filepath.Join(filepath.Dir(path), "clients.yaml"), entries)
	must(t, "cluster", "config", "push", path, "--config", config)
	for _, m := range past {
		if code := m.send(t, server, "after"); code != 0 {
			t.Errorf("%+v got %d, want it to be accepted by:\n%s", m, code, entries)
		}
	}
	for _, m := range foreign {
		if code := m.send(t, server, "after"); code < 500 {
			t.Errorf("%+v got %d, want it to be rejected by:\n%s", m, code, entries)
		}
	}
	if again, notes, _ := command(t, "clients", "--applications", "--config", config); strings.Contains(again, "- name: ") ||
		!strings.Contains(notes, "No client needs") {
		t.Errorf("the declared clients are written again:\n%s%s", again, notes)
	}
}
