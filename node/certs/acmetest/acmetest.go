// Package acmetest runs an ACME CA for tests: Let's Encrypt's pebble, with a name server that resolves names
// to loopback.
package acmetest

import (
	"bytes"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"quorumta/cluster/control"
	"quorumta/internal/testenv"
	"quorumta/node/pki"
)

// CA is a CA that runs until the test ends.
type CA struct {
	// DirectoryURL is its directory URL, and RootsFile the CA file for its HTTPS server.
	DirectoryURL, RootsFile string
	// HTTPPort and TLSPort are the ports at which it validates challenges.
	HTTPPort, TLSPort int

	dnsManagementURL string // management URL of the name server
}

// Start runs a CA. Names resolve to 127.0.0.1 unless SetAddress overrides them.
func Start(t *testing.T) *CA {
	t.Helper()
	return StartWith(t, "")
}

// StartWith is like Start, but the CA queries the name server at the address dns, unless that is "".
func StartWith(t *testing.T, dns string) *CA {
	t.Helper()
	program := testenv.RequireProgram(t, "pebble", "pebble")
	helper := testenv.RequireProgram(t, "pebble", "pebble-challtestsrv")
	dir := t.TempDir()
	ca, err := pki.NewAuthority(time.Now())
	if err == nil {
		err = ca.Save(dir)
	}
	if err == nil {
		err = ca.Issue(dir, control.Certificate{Name: "pebble"}, []string{"127.0.0.1"}, time.Now())
	}
	if err != nil {
		t.Fatal(err)
	}
	// The ports are for the ACME directory, HTTP challenges, TLS challenges, DNS management, DNS and CA management.
	ports := freePorts(t, 6)
	c := &CA{
		DirectoryURL: "https://" + loopbackAddress(ports[0]) + "/dir", RootsFile: filepath.Join(dir, "ca.pem"), HTTPPort: ports[1], TLSPort: ports[2],
		dnsManagementURL: "http://" + loopbackAddress(ports[3]),
	}
	text, err := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress": loopbackAddress(ports[0]), "managementListenAddress": loopbackAddress(ports[5]), "httpPort": c.HTTPPort, "tlsPort": c.TLSPort,
		"certificate": filepath.Join(dir, "pebble.pem"), "privateKey": filepath.Join(dir, "pebble.key"),
	}})
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "pebble.json"), text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	if dns == "" {
		dns = loopbackAddress(ports[4])
		startProgram(t, helper, "-dns01", dns, "-management", loopbackAddress(ports[3]), "-defaultIPv6", "", "-http01", "", "-https01", "", "-tlsalpn01", "")
		awaitListener(t, loopbackAddress(ports[3]))
	}
	startProgram(t, program, "-config", filepath.Join(dir, "pebble.json"), "-dnsserver", dns)
	awaitListener(t, loopbackAddress(ports[0]))
	return c
}

// SetAddress makes name resolve to address.
func (c *CA) SetAddress(t *testing.T, name, address string) {
	t.Helper()
	text, err := json.Marshal(map[string]any{"host": name + ".", "addresses": []string{address}})
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.Post(c.dnsManagementURL+"/add-a", "application/json", bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Fatalf("POST /add-a = %s, want 200 OK", resp.Status)
	}
}

// loopbackAddress returns 127.0.0.1:port.
func loopbackAddress(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// freePorts reserves count ports, which no other test can take before they are bound.
func freePorts(t *testing.T, count int) (all []int) {
	t.Helper()
	for range count {
		all = append(all, testenv.ReservePort(t))
	}
	return all
}

// startProgram runs a program until the test ends, and logs its output if the test fails.
func startProgram(t *testing.T, program string, args ...string) {
	t.Helper()
	var log bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=20")
	cmd.Stdout = &log
	cmd.Stderr = &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s", filepath.Base(program), log.String()[max(0, log.Len()-3000):])
		}
	})
}

// awaitListener waits up to a minute for address to accept connections.
func awaitListener(t *testing.T, address string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if c, err := net.Dial("tcp", address); err == nil {
			_ = c.Close()
			return
		}
	}
	t.Fatalf("timed out waiting for a listener at %s", address)
}
