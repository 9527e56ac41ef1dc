package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"quorumta/bench/harness"
)

func TestAlertChannelsAreAppliedAndTested(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { requests.Add(1) }))
	defer server.Close()
	c := startCluster(t, harness.ClusterOptions{Nodes: 3})
	path := c.Nodes[0].Config
	mustFail(t, 1, "no alert channel is configured", "test", "alert", "--config", path)

	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(filepath.Dir(path), name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const section = "%salerts: {channels: [{name: chat, webhook: {%s}}, {name: pager, command: [/bin/false]}]}\n"
	url := server.URL + "/s3cret"
	write("quorumta.yaml", fmt.Sprintf(section, text, `url: "`+url+`"`))
	if out, errors, status := command(t, "apply", "--config", path); status == 0 ||
		!strings.Contains(errors, "url_file") || strings.Contains(out+errors, "s3cret") {
		t.Errorf("apply with an inline URL: status %d\n%s%s", status, out, errors)
	}
	write("quorumta.yaml", fmt.Sprintf(section, text, "url_file: chat.url"))
	mustFail(t, 1, "chat.url", "check", "--config", path)
	write("chat.url", url)
	if out := must(t, "apply", "--config", path); strings.Contains(out, "s3cret") {
		t.Errorf("apply shows the URL:\n%s", out)
	}

	out := must(t, "test", "alert", "chat", "--all-nodes", "--config", path)
	if len(regexp.MustCompile(`n\d +chat +sent`).FindAllString(out, -1)) != 3 || requests.Load() < 3 {
		t.Errorf("%d requests, and the output\n%s", requests.Load(), out)
	}
	if out, _, status := command(t, "test", "alert", "--config", path); status != 1 ||
		!regexp.MustCompile(`n1 +pager +failed: .*exit status 1`).MatchString(out) {
		t.Errorf("status %d with a failing command:\n%s", status, out)
	}
	c.Nodes[2].Kill()
	if out, _, status := command(t, "test", "alert", "chat", "--all-nodes", "--config", path); status != 75 ||
		!regexp.MustCompile(`n3 +- +unknown`).MatchString(out) {
		t.Errorf("status %d while a node is down:\n%s", status, out)
	}
}
