package demo

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
	"quorumta/security/login"
	"quorumta/sendapi/keys"
)

// talk sends lines to a node from a loopback address, and waits until the node has closed the connection.
func (o *operator) talk(from string, node *harness.Node, lines ...string) {
	o.t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	conn, err := dialer.DialContext(o.t.Context(), "tcp", node.SMTP)
	o.must(err)
	defer func() { _ = conn.Close() }()
	o.must(conn.SetDeadline(time.Now().Add(browserTimeout)))
	_, err = io.WriteString(conn, strings.Join(lines, "\r\n")+"\r\n")
	o.must(err)
	o.must(conn.(*net.TCPConn).CloseWrite())
	_, err = io.Copy(io.Discard, conn)
	o.must(err)
}

// An operator finds out on one node what clients and next hops say to the others.
func TestTranscripts(t *testing.T) {
	t.Parallel()
	axe := axeSource(t)
	dir := t.TempDir()
	isp := startSmarthost(t, "relay", "right")
	key, keyLine, err := keys.Generate("shop", "test")
	if err != nil {
		t.Fatal(err)
	}
	password, err := login.GenerateHash("sesame")
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"keys": keyLine, "people": "max:" + password} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	routers := withRouters("transports: [{name: isp, smtp: {auth: {user: relay, password: outdated, over: clear}}}]\n",
		routeTo("isp", isp.address, ", transport: isp"))
	o := operate(t, filepath.Join(dir, "nodes"), 3, func(config []byte) []byte {
		return fmt.Appendf(routers(config), "api: {listen: %q, keys: %q}\n", offsetPort(smtpAddress(config), apiPortOffset), filepath.Join(dir, "keys"))
	}, fmt.Sprintf("passwords: %q", filepath.Join(dir, "people")), "teams: [{applications: [shop], operator: [max]}]")

	id := o.watchPrinter(axe)
	o.watchNextHop(isp)
	o.useAPI(key)
	o.awaitPage("/audit", []string{"Started the SMTP capture", "Stopped the SMTP capture", id, "client 127.0.5.1"})

	o.do(chromedp.Navigate(o.stage.URL(o.node)+"/leave"), chromedp.Navigate(o.stage.URL(o.node)+"/login"),
		chromedp.SendKeys(chromedp.CSS("#name"), "max"), chromedp.SendKeys(chromedp.CSS("#password"), "sesame"), follow("form.login button"))
	o.awaitPage("/senders", []string{"List every client"}, "transcript")
	for _, page := range []string{"/transcripts", "/transcript/" + id} {
		o.awaitPage(page, []string{"requires the operator role for all applications"}, "127.0.5.1")
	}
}

// watchPrinter goes from the search for a client to its live transcript, and returns the capture's ID.
func (o *operator) watchPrinter(axe string) string {
	const printer = "127.0.5.1"
	nodes := o.stage.Cluster.Nodes
	o.talk(printer, nodes[1], "EHLO printer", "RCPT TO:<ann@corp.example>")
	o.awaitPage("/messages?q="+printer, []string{"The session failed", "Send MAIL first"})
	o.capture("failed session")
	o.click(`main a[href^="/transcripts"]`)
	o.checkLayout("transcript form", axe)
	o.click("form.panel button")
	o.await("the transcript", o.text, []string{"Capturing on n1, n2, n3", "Waiting for a matching session"})
	o.talk("127.0.5.2", nodes[0], "HELO bystander")
	o.talk(printer, nodes[1], "HELO <b>bold</b>", "AUTH LOGIN", "hunter2", "QUIT")
	o.talk(printer, nodes[2], "EHLO printer", "MAIL FROM:<scan@corp.example>", "RCPT TO:<ann@corp.example>", "DATA", "Subject: Layoffs")
	want := []string{"n2/1", "C: HELO <b>bold</b>", "n3/1", "C: MAIL FROM:<scan@corp.example>", "Connection lost during the message"}
	o.await("the transcript", o.text, want, "bystander", "hunter2", "Layoffs")
	o.checkLayout("transcript", axe)
	o.click(".acts button")
	o.await("the transcript", o.text, append(want, "The capture has ended."), "incomplete")
	location := o.read(chromedp.Location())
	o.awaitCommand("transcript --show "+path.Base(location), want)
	return path.Base(location)
}

// watchNextHop follows a failing login on the command line, and ends the capture with an interrupt.
func (o *operator) watchNextHop(isp *nextHop) {
	binary, err := testenv.FindOrBuildBinary(o.t.TempDir())
	o.must(err)
	out, err := os.Create(filepath.Join(o.t.TempDir(), "out"))
	o.must(err)
	defer func() { _ = out.Close() }()
	printed := func() string {
		text, err := os.ReadFile(out.Name())
		o.must(err)
		return string(text)
	}
	command := exec.CommandContext(o.t.Context(), binary, "transcript", "--next-hop", isp.address, "--config", o.stage.Cluster.Nodes[2].Config)
	command.Stdout = out
	command.Stderr = out
	o.must(command.Start())
	o.await("the command", printed, []string{"capturing next hop"})
	o.mail(sender, "ann@isp.example")
	o.await("the command", printed, []string{"C: AUTH PLAIN [withheld]\n", "S: 535 5.7.8 Wrong password\n"})
	o.must(command.Process.Signal(os.Interrupt))
	o.must(command.Wait())
	o.awaitCommand("transcript --list", []string{"next hop " + isp.address}, "running")
}

// useAPI checks how a health check, a wrong key and a message over HTTPS are recorded.
func (o *operator) useAPI(key string) {
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	defer client.CloseIdleConnections()
	request := func(method, authorization string) string {
		r, err := http.NewRequestWithContext(o.t.Context(), method, "https://"+offsetPort(o.node.SMTP, apiPortOffset)+"/v1/MessageSend",
			strings.NewReader(`{"from": "shop@corp.example", "to": ["ann@else.example"], "subject": "x", "text": "x"}`))
		o.must(err)
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("Authorization", authorization)
		response, err := client.Do(r)
		o.must(err)
		o.must(response.Body.Close())
		return response.Status
	}
	request(http.MethodGet, "")
	request(http.MethodPost, "Bearer hunter2")
	o.awaitCommand("search 127.0.0.1 is:refused", []string{"API key refused: the key is unknown"}, "hunter2", "no key")
	o.await("the response", func() string { return request(http.MethodPost, "Bearer "+key) }, []string{"200"})
	o.awaitCommand("clients --listener api", []string{"API key shop  always"})
}
