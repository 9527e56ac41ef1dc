package throughput

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"quorumta/bench/harness"
)

// configEdit returns a configuration with n more entries, and the content of the file "table".
type configEdit func(r *featureRelay, config []byte, n int) (edited, table []byte)

// configScenario checks and applies large configurations. Each one replaces the one before.
func configScenario() featureScenario {
	var s featureScenario
	for _, kind := range []struct {
		name, unit string
		size       int
		edit       configEdit
	}{
		{"a table", "lines", 20_000, withTable},
		{"a table of networks", "lines", 5000, withNetworks},
		{"aliases", "lines", 10_000, withAliases},
		{"routers", "routers", 50, withRouters},
		{"rules", "rules", 50, withRules},
	} {
		s.features = append(s.features,
			feature{via: "command", name: "check " + kind.name, size: kind.size, unit: kind.unit, prepare: kind.edit.write, work: commandStep("check")},
			feature{via: "command", name: "apply " + kind.name, size: kind.size, unit: kind.unit, prepare: kind.edit.write, work: commandStep("apply")})
	}
	return s
}

// write edits the first node's files.
func (edit configEdit) write(_ context.Context, r *featureRelay, n int) error {
	path := r.cluster.Nodes[0].Config
	config, table := edit(r, bytes.Clone(r.baseConfig), n)
	if err := os.WriteFile(filepath.Join(filepath.Dir(path), "table"), table, 0o644); err != nil {
		return err
	}
	return os.WriteFile(path, config, 0o644)
}

// firstRules inserts lines before the rules for recipients.
func firstRules(config, rules []byte) []byte {
	return bytes.Replace(config, []byte("    - {name: loopback,"), append(rules, "    - {name: loopback,"...), 1)
}

func withTable(r *featureRelay, config []byte, n int) (edited, table []byte) {
	for _, domain := range r.domains(n) {
		table = fmt.Appendf(table, "%s REJECT\n", domain)
	}
	config = firstRules(config, []byte("    - {name: blocked, if: sender.domain in lookups.blocked, do: reject}\n"))
	return harness.AddSettings(config, "lookups: [{name: blocked, file: table}]"), table
}

func withNetworks(r *featureRelay, config []byte, n int) (edited, table []byte) {
	for i, subnet := range r.random.Perm(n) {
		table = fmt.Appendf(table, "%d.%d.%d.0/%d REJECT\n", 11+subnet>>16, subnet>>8&255, subnet&255, 24+i%4)
	}
	config = firstRules(config, []byte("    - {name: blocked, if: client.ip in lookups.networks, do: reject}\n"))
	return harness.AddSettings(config, "lookups: [{name: networks, file: table, form: nets}]"), table
}

func withAliases(r *featureRelay, config []byte, n int) (edited, table []byte) {
	for i, address := range r.addresses(n) {
		table = fmt.Appendf(table, "%s%d: %s\n", r.word(), i, address)
	}
	return harness.PrependRouter(config, `{name: aliases, if: rcpt.domain == "corp.example", redirect: {files: [table]}}`), table
}

func withRouters(r *featureRelay, config []byte, n int) (edited, table []byte) {
	for i, domain := range r.domains(n) {
		config = harness.PrependRouter(config, fmt.Sprintf("{name: r%d, if: rcpt.domain == %q, hosts: [%q]}", i, domain, r.hop.Address()))
	}
	return config, nil
}

func withRules(r *featureRelay, config []byte, n int) (edited, table []byte) {
	var rules []byte
	for i, domain := range r.domains(n) {
		rules = fmt.Appendf(rules, "    - {name: r%d, if: client.ip in nets.trusted && sender.domain == %q, do: accept}\n", i, domain)
	}
	return firstRules(config, rules), nil
}
