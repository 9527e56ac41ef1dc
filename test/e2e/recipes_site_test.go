package e2e

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/smtp"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/bench/inject"
	"quorumta/smtp/smtptest"
)

// operatorNode is the machine on which the recipes run. In the README's cluster, it has joined.
const operatorNode = "mx2"

// recipeNodes lists the machines of a cluster.
var recipeNodes = []string{"mx1", operatorNode, "mx3"}

// recipeSite is a world with the nodes that recipes change.
type recipeSite struct {
	*world
	nodes []string
	// sent counts the probes, so that each has its own subject.
	sent int
	// maildir is the mailbox that startDovecot has created.
	maildir string
}

// installREADMECluster follows the README, and saves the operator's directory for runFromInitialSetup.
func installREADMECluster(t *testing.T) *recipeSite {
	t.Helper()
	w, _ := newKeepalivedWorld(t)
	readme := readREADMECommands(t)
	w.runOn("mx1", readme.create)
	for _, node := range recipeNodes[1:] {
		w.runOn(node, w.joinCommand(readme))
	}
	w.runOn(operatorNode, "quorumta cluster wait; mkdir initial; find /etc/quorumta -maxdepth 1 -type f -exec cp -pt initial {} +")
	return &recipeSite{world: w, nodes: recipeNodes}
}

// runFromInitialSetup runs a subtest, and then removes its settings, files and mail from the cluster.
func (s *recipeSite) runFromInitialSetup(name string, test func()) {
	parent := s.t
	parent.Run(name, func(t *testing.T) {
		s.t = t
		defer func() { s.t = parent }()
		defer s.runOn(operatorNode, `
			find /var/spool/quorumta -type f -delete
			quorumta queue remove --all
			if ! cmp -s initial/quorumta.yaml /etc/quorumta/quorumta.yaml; then
				cp -p initial/* /etc/quorumta
				quorumta apply --force >/dev/null # this also deletes the files that are no longer used
			fi`)
		test()
	})
}

// probe is a message that a client sends by SMTP. By default, a trusted application sends it to port 25.
type probe struct {
	client, from, to, body string
	// user logs in with password on port 587.
	user, password string
}

// connect opens an SMTP session from an address outside the machines.
func (s *recipeSite) connect(client, address string) *smtp.Client {
	s.t.Helper()
	var conn net.Conn
	err := inject.InNamespace(fmt.Sprintf("/proc/%d/ns/net", s.pid), func() (err error) {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(cmp.Or(client, "10.0.0.254"))}}
		conn, err = dialer.Dial("tcp", address)
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	_ = conn.SetDeadline(time.Now().Add(s.timeout)) // the connection is open
	session, err := smtp.NewClient(conn, "relay")
	if err != nil {
		s.t.Fatalf("%s: %v", address, err)
	}
	return session
}

// nodeAddress returns the IP address of a machine.
func nodeAddress(node string) string { return "10.0.0." + strings.TrimPrefix(node, "mx") }

// submit sends a probe to an IP address, and returns its subject.
func (s *recipeSite) submit(host string, p probe) (subject string, err error) {
	s.t.Helper()
	s.sent++
	subject = fmt.Sprintf("probe %d to %s", s.sent, host)
	port := ":25"
	if p.user != "" {
		port = ":587"
	}
	session := s.connect(p.client, host+port)
	defer session.Close()
	if p.user != "" {
		if err := session.StartTLS(&tls.Config{InsecureSkipVerify: true}); err != nil {
			return subject, err
		}
		if err := session.Auth(smtp.PlainAuth("", p.user, p.password, "relay")); err != nil {
			return subject, err
		}
	}
	from := cmp.Or(p.from, "app@corp.example")
	if err := session.Mail(from); err != nil {
		return subject, err
	}
	if err := session.Rcpt(p.to); err != nil {
		return subject, err
	}
	data, err := session.Data()
	if err != nil {
		return subject, err
	}
	fmt.Fprintf(data, "From: %s\r\nTo: %s\r\nSubject: %s\r\n\r\n%s\r\n", from, p.to, subject, p.body)
	return subject, data.Close()
}

// sendToAll sends a probe to every node, each of which must accept it, and returns the subjects.
func (s *recipeSite) sendToAll(p probe) (subjects []string) {
	s.t.Helper()
	for _, node := range s.nodes {
		subject, err := s.submit(nodeAddress(node), p)
		if err != nil {
			s.t.Fatalf("%s did not accept %+v: %v", node, p, err)
		}
		subjects = append(subjects, subject)
	}
	return subjects
}

// expectReply checks that every node refuses a probe with a reply that contains want.
func (s *recipeSite) expectReply(p probe, want string) {
	s.t.Helper()
	for _, node := range s.nodes {
		if _, err := s.submit(nodeAddress(node), p); err == nil || !strings.Contains(err.Error(), want) {
			s.t.Errorf("%s replied to %+v with %v, want %s", node, p, err, want)
		}
	}
}

// arrival describes how a message reaches a next hop, which is the smarthost by default.
type arrival struct{ to, host, login, content string }

// expectArrival waits until the messages with these subjects have reached a recipient, and checks how.
func (s *recipeSite) expectArrival(subjects []string, want arrival) {
	s.t.Helper()
	for _, subject := range subjects {
		var m smtptest.Message
		waitFor(s.t, subject+" to reach "+want.to, func(context.Context) bool {
			return slices.ContainsFunc(s.arrived(subject), func(arrived smtptest.Message) bool {
				m = arrived
				return slices.Contains(m.To, want.to)
			})
		})
		host := hostsOutside[cmp.Or(want.host, "smtp.isp.example")]
		if !strings.HasPrefix(m.Local.String(), host+":") || !strings.Contains(m.Content, want.content) ||
			(want.login != "" && (m.Login != want.login || !m.TLS)) {
			s.t.Errorf("%s arrived as %+v, want %+v", subject, m, want)
		}
	}
}

// expectOrdinaryMail checks that the mail of a trusted host, and mail for root, still leave every node as in the
// initial setup, and that check has no warning.
func (s *recipeSite) expectOrdinaryMail() {
	s.t.Helper()
	const to = "ordinary@else.example"
	s.expectArrival(s.sendToAll(probe{to: to}), arrival{to: to})
	s.runOn(operatorNode, "quorumta test address root@mx2.corp.example | grep ops@corp.example")
	s.expectNoWarnings(operatorNode)
}
