package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// A node starts even if it receives SIGHUP continuously from its first moments.
func TestNodeSurvivesSIGHUPDuringStartup(t *testing.T) {
	t.Parallel()
	ready := make(chan struct{})
	queried := make(chan int, 1)
	c := startCluster(t, harness.ClusterOptions{Nodes: 1, Launch: func(_ string, cmd *exec.Cmd) error {
		err := cmd.Start()
		go func() {
			tick := time.NewTicker(time.Millisecond)
			defer tick.Stop()
			for n := 0; ; n++ {
				select {
				case <-ready:
					queried <- n
					return
				case <-tick.C:
					if n > 0 || ignoresSIGHUP(cmd.Process.Pid) {
						_ = cmd.Process.Signal(syscall.SIGHUP)
					} else {
						n--
					}
				}
			}
		}()
		return err
	}})
	close(ready)
	if n := <-queried; n < 10 {
		t.Errorf("sent SIGHUP %d times during startup, want at least 10", n)
	}
	waitFor(t, "the configuration to be read again", func(context.Context) bool {
		n, err := c.Nodes[0].CountInLog("configuration reloaded")
		return err == nil && n > 0
	})
}

// ignoresSIGHUP reports whether the process ignores SIGHUP yet. That takes a few milliseconds, until its
// libraries are loaded.
func ignoresSIGHUP(pid int) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "SigIgn:\t")
	ignored, err := strconv.ParseUint(strings.Fields(rest + " -")[0], 16, 64)
	return err == nil && ignored&1 != 0
}

// Mail flows and the node exits cleanly when the reader of its log is blocked or has exited.
func TestBlockedLogDoesNotStopMail(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"stands still", "has ended"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, w, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			var next smtptest.NextHop
			c := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: next.Start(t),
				Edit: func(name string, config []byte) []byte {
					return bytes.Replace(quickRetry(name, config), []byte("log: {"), []byte("log: {level: debug, "), 1)
				},
				Launch: func(_ string, cmd *exec.Cmd) error {
					cmd.Stdout, cmd.Stderr = w, w
					defer w.Close()
					return cmd.Start()
				}})
			if name == "has ended" {
				r.Close()
			}
			// These messages produce more log output than a pipe can buffer.
			const count = 100
			long := strings.Repeat("x", 900)
			for i := range count {
				if err := testSubmit(c.Nodes[0].SMTP, "me@client.example", fmt.Sprintf("a%d@last.example", i), "Subject: "+long+"\r\n\r\nx\r\n"); err != nil {
					t.Fatal(err)
				}
			}
			waitEmpty(t, c)
			if got := len(next.Messages()); got != count {
				t.Errorf("%d messages were delivered, want %d", got, count)
			}
			if name == "has ended" {
				if page := metricsOf(t, c.Nodes[0]); !strings.Contains(page, "quorumta_log_dropped_lines_total") ||
					strings.Contains(page, "quorumta_log_dropped_lines_total 0\n") {
					t.Error("quorumta_log_dropped_lines_total is missing or 0, want dropped lines")
				}
			}
			ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
			defer cancel()
			if err := c.Stop(ctx); err != nil {
				t.Errorf("Stop() = %v, want a clean exit", err)
			}
		})
	}
}

// metricsOf returns a node's /metrics page.
func metricsOf(t *testing.T, n *harness.Node) string {
	t.Helper()
	config, err := os.ReadFile(n.Config)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(config), `metrics: "`)
	address, _, _ := strings.Cut(rest, `"`)
	page, err := http.Get("http://" + address + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer page.Body.Close()
	text, err := io.ReadAll(page.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// startSlowBackup starts a node and a backup command that takes over a minute to write file.
func startSlowBackup(t *testing.T) (n *harness.Node, reader *exec.Cmd, file string) {
	t.Helper()
	n = startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: "127.0.0.1:9"}).Nodes[0]
	large := strings.Repeat(strings.Repeat("0123456789", 7)+"\r\n", 40_000)
	for range 3 {
		if err := testSubmit(n.SMTP, "me@client.example", "a@last.example", "Subject: x\r\n\r\n"+large); err != nil {
			t.Fatal(err)
		}
	}
	file = filepath.Join(t.TempDir(), "backup")
	reader = exec.Command(binary, "cluster", "backup", file, "--rate", "100KB", "--config", n.Config)
	if err := reader.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = reader.Process.Kill() })
	waitFor(t, "the backup to begin", func(context.Context) bool {
		info, err := os.Stat(file + ".partial")
		return err == nil && info.Size() > 0
	})
	return n, reader, file
}

func TestInterruptedBackupIsAuditedAsFailed(t *testing.T) {
	t.Parallel()
	n, reader, _ := startSlowBackup(t)
	_, _ = reader.Process.Kill(), reader.Wait()
	waitFor(t, "the audit log to show the failure", func(context.Context) bool {
		return strings.Contains(must(t, "audit", "backup", "--config", n.Config), ", failed: ")
	})
}

// A node that is serving a backup still exits cleanly and in time, and the backup command fails.
func TestNodeStopsCleanlyDuringBackup(t *testing.T) {
	t.Parallel()
	n, reader, file := startSlowBackup(t)
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := n.Stop(ctx); err != nil {
		t.Errorf("Stop() = %v, want a clean exit", err)
	}
	if err := reader.Wait(); err == nil {
		t.Error("cluster backup succeeded, want an error")
	}
	if _, err := os.Stat(file); err == nil {
		t.Error("the backup file exists, want none after a failed backup")
	}
}
