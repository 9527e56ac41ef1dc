package e2e

import (
	"bytes"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/emersion/go-smtp"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// The exit status of a push from Git says whether the change works, and no correct change needs --force.
func TestStatusOfPushesFromGit(t *testing.T) {
	t.Parallel()
	hop := &smtptest.NextHop{InsecureAuth: true, OnLogin: func(user, password string) error {
		if user != "relay" || password != "sesame" {
			return errors.New("bad credentials")
		}
		return nil
	}}
	const (
		login       = "transports: [{name: smtp, smtp: {auth: {user: relay, password_file: isp, over: clear}}}]\n"
		application = "applications: [{name: crm, clients: [127.0.0.1], senders: [corp.example], sandbox: {to: qa@corp.example}}]\n"
	)
	o := harness.ClusterOptions{Nodes: 3, CheckNextHops: true, Smarthost: hop.Start(t), Edit: func(_ string, text []byte) []byte {
		return append(bytes.Clone(text), login+application...)
	}}
	c := startPreparedCluster(t, o, func(t *testing.T, dir string) {
		for _, name := range []string{"n1", "n2", "n3"} {
			writeSecret(t, filepath.Join(dir, name, "isp"), "sesame\n")
		}
	})
	l := &impactLab{T: t, hop: hop, nodes: c.Nodes}
	l.expectDelivery()
	checkout := checkOut(t, c.Nodes[0].Config)
	main := filepath.Join(checkout, "quorumta.yaml")
	push := func(flags ...string) []string {
		return append([]string{"cluster", "config", "push", checkout, "--config", c.Nodes[1].Config}, flags...)
	}
	replaceIn(t, main, "qa@corp.example", "test@corp.example")
	must(t, push()...)

	replaceIn(t, main, "user: relay", "user: realy")
	must(t, push("--check")...)
	mustFail(t, 1, "to undo this change, run: quorumta cluster config rollback ", push()...)
	must(t, "cluster", "config", "rollback", "--config", c.Nodes[2].Config)
	mustFail(t, 1, "--accept overwrite", push()...)
	replaceIn(t, main, "user: realy", "user: relay")

	replaceIn(t, main, "senders: [corp.example]", "senders: [crop.example]")
	mustFail(t, 1, "--accept reject-application", push("--check")...)
	mustFail(t, 1, "--accept reject-application", push("--accept", "lose-mail")...)
	mustFail(t, 2, "no question has this name", push("--accept", "all")...)
	replaceIn(t, main, "crop.example", "corp.example")
	must(t, push()...)

	replaceIn(t, c.Nodes[0].Config, "test@corp.example", "night@corp.example")
	must(t, "apply", "--config", c.Nodes[0].Config)
	mustFail(t, 1, "applications[crm].sandbox.to", push()...)
	must(t, push("--accept", "overwrite")...)

	// A revert brings back the secret whose last use it has dropped.
	replaceIn(t, main, "password_file: isp, over: clear", "password_file: new, over: clear")
	writeSecret(t, filepath.Join(checkout, "new"), "sesame\n")
	must(t, push()...)
	replaceIn(t, main, "password_file: new", "password_file: isp")
	must(t, push()...)
	if text, err := os.ReadFile(filepath.Join(filepath.Dir(c.Nodes[2].Config), "isp")); strings.TrimSpace(string(text)) != "sesame" {
		t.Errorf("after the revert, the password is %q (%v)", text, err)
	}
}

// A busy application does not hide that a change cuts off a quiet one.
func TestConsentCoversQuietApplications(t *testing.T) {
	t.Parallel()
	const applications = "applications: [{name: payroll, clients: [127.0.0.1], senders: [corp.example]}, {name: shop, clients: [127.0.0.2]}]\n"
	hop := &smtptest.NextHop{}
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: hop.Start(t), Edit: func(_ string, text []byte) []byte {
		return append(bytes.Clone(text), applications...)
	}})
	awaitNewestFormat(t, c)
	l := &impactLab{T: t, hop: hop, nodes: c.Nodes}
	l.expectDelivery()
	var senders sync.WaitGroup
	for range 20 {
		senders.Go(func() {
			if err := submitFrom(net.IPv4(127, 0, 0, 2), c.Nodes[1].SMTP, 51); err != nil {
				t.Error(err)
			}
		})
	}
	senders.Wait()
	replaceIn(t, c.Nodes[0].Config, "senders: [corp.example]", "senders: [crop.example]")
	mustFail(t, 1, "would have been rejected: payroll (3 of 3 recipients)", "apply", "--config", c.Nodes[0].Config)
	replaceIn(t, c.Nodes[0].Config, "senders: [crop.example]", "senders: [crop.example, corp.example]")
	must(t, "apply", "--config", c.Nodes[0].Config)
}

// submitFrom submits a number of messages in one session from a local address.
func submitFrom(client net.IP, server string, count int) error {
	conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: client}}).Dial("tcp", server)
	if err != nil {
		return err
	}
	session := smtp.NewClient(conn)
	defer func() { _ = session.Close() }()
	for i := 0; i < count && err == nil; i++ {
		err = session.SendMail("shop@corp.example", []string{"bob@customer.example"}, strings.NewReader("Subject: order\r\n\r\nx\r\n"))
	}
	return err
}
