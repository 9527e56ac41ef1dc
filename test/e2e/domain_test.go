package e2e

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/dns/dnstest"
)

// The lines that "test domain" prints make an empty zone pass for every node. The periodic check finds the same
// errors, and a node that is down leaves the check incomplete.
func TestDomainCheck(t *testing.T) {
	t.Parallel()
	server := dnstest.StartDynamic(t, "corp.example. MX 10 mail.example.\nmail.example. A 127.0.9.9")
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Edit: func(node string, config []byte) []byte {
		config = regexp.MustCompile(`(?m)^hostname:.*`).ReplaceAll(config, []byte("hostname: "+node+".corp.example"))
		return fmt.Appendf(config, "dns: {servers: [\"%s\"]}\ndomain_check: {domains: [corp.example]}\n"+
			"transports: [{name: smtp, smtp: {source: '\"127.0.9.%s\"'}}]\n", server.Address, node[1:])
	}})
	args := []string{"test", "domain", "corp.example", "--config", c.Nodes[0].Config}
	mustFail(t, 2, "not a domain name", "test", "domain", "ann@corp.example")

	must(t, "reload", "--config", c.Nodes[1].Config) // starts the periodic check at once
	waitFor(t, "the periodic check to find errors", func(context.Context) bool {
		return regexp.MustCompile(`quorumta_domain_check_errors\{check="ptr",domain="corp.example".*\} 3`).MatchString(metricsOf(t, c.Nodes[1]))
	})
	out, _, status := command(t, args...)
	if status != 1 {
		t.Fatalf("status %d for an empty zone:\n%s", status, out)
	}
	var add []string
	for line := range strings.Lines(out) {
		if record, ok := strings.CutPrefix(strings.TrimSpace(line), "add:"); ok {
			add = append(add, strings.TrimSpace(record))
		}
	}
	server.Update(t, nil, add)
	var report api.DomainReport
	if decode(t, must(t, append(args, "--json")...), &report); !slices.Equal(report.Nodes, []string{"n1", "n2", "n3"}) {
		t.Errorf("the report covers %v", report.Nodes)
	}

	c.Nodes[2].Kill()
	if out, _, status = command(t, args...); status != 75 || !regexp.MustCompile(`unknown +setup +n3: `).MatchString(out) {
		t.Errorf("status %d with n3 down:\n%s", status, out)
	}
	mustFail(t, 75, "cannot reach the node", "test", "domain", "corp.example", "--config", c.Nodes[2].Config)
}
