package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/bench/inject"
	"quorumta/internal/testenv"
	"quorumta/policy/filter/filtertest"
	"quorumta/smtp/smtptest"
)

// recipeTest holds what the test of a recipe does besides following the page.
type recipeTest struct {
	// prepare sets up what the recipe assumes to exist.
	prepare func(*recipeSite)
	// midway runs after the first command that contains midwayAfter.
	midway      func(*recipeSite)
	midwayAfter string
	// verify checks the recipe's effect on every node.
	verify func(*recipeSite)
	// onEachNode is set if the page says to repeat the commands, and replacesSetup if the recipe bypasses the smarthost.
	onEachNode, replacesSetup bool
	// slow recipes are left to the release check.
	slow bool
}

// delivers returns a check that a probe to each node results in the arrivals.
func delivers(p probe, arrivals ...arrival) func(*recipeSite) {
	return func(s *recipeSite) {
		subjects := s.sendToAll(p)
		for _, want := range arrivals {
			s.expectArrival(subjects, want)
		}
	}
}

// recipeTests has an entry for each recipe that applies to a cluster, by title.
var recipeTests = map[string]recipeTest{
	"Accept authenticated submission on port 587": {
		midwayAfter: "user add", midway: (*recipeSite).expectNoSubmissionPort, verify: (*recipeSite).verifySubmission,
	},
	"Relay through a smarthost with credentials": {
		verify: delivers(probe{to: "eve@else.example"}, arrival{to: "eve@else.example", login: "relay@corp.example"}),
	},
	"Choose the relay host by sender": {
		verify: delivers(probe{from: "news@shop.example", to: "eve@else.example"},
			arrival{to: "eve@else.example", host: "smtp.shop.example", login: "news@shop.example"}),
	},
	"Receive internet mail for your own servers": {verify: (*recipeSite).verifyInbound},
	"Use a fallback relay": {
		verify: delivers(probe{to: "eve@slow.example"}, arrival{to: "eve@slow.example", host: "mail.corp.example"}),
	},
	"Add aliases and a catch-all address": {verify: func(s *recipeSite) {
		delivers(probe{to: "info@shop.example"}, arrival{to: "ann@else.example"}, arrival{to: "ben@else.example"})(s)
		delivers(probe{to: "anybody@club.example"}, arrival{to: "board@else.example"})(s)
	}},
	"Deliver to Dovecot": {prepare: (*recipeSite).startDovecot, verify: (*recipeSite).verifyMailbox},
	"Copy mail to an archive": {
		verify: delivers(probe{to: "eve@else.example"}, arrival{to: "eve@else.example"}, arrival{to: "journal@archive.example"}),
	},
	"Sign with DKIM": {
		verify: delivers(probe{from: "news@shop.example", to: "eve@else.example"}, arrival{to: "eve@else.example", content: "s=s2026"}),
	},
	"Reject spam with rspamd": {prepare: (*recipeSite).startRspamd, verify: func(s *recipeSite) {
		s.expectReply(probe{to: "eve@else.example", body: "XJS*C4JDBQADN1.NSBN3*2IDNEN*GTUBE-STANDARD-ANTI-UBE-TEST-EMAIL*C.34X"}, "This looks like spam")
	}},
	"Rate-limit each user": {verify: (*recipeSite).verifyRateLimit},
	"Stop an account that sends spam": {
		prepare:     func(s *recipeSite) { s.addSlowRoute(); s.queueLocalMail("spam") },
		midwayAfter: "site suspend", midway: (*recipeSite).awaitSuspendedMail, verify: (*recipeSite).verifyPurge,
	},
	"Share the relay among applications": {
		prepare:     (*recipeSite).addSlowRoute,
		midwayAfter: "quorumta apply", midway: func(s *recipeSite) { s.queueLocalMail("reminder") }, verify: (*recipeSite).verifyPurge,
	},
	"Work around a failing destination": {
		prepare: func(s *recipeSite) { s.addSlowRoute(); s.queueLocalMail("waiting") },
		verify: func(s *recipeSite) {
			s.expectArrival(s.subjectsByNode("waiting"), arrival{to: "ann@slow.example", host: "mail.corp.example"})
		},
	},
	"Use a certificate from certbot": {
		prepare: func(s *recipeSite) { testenv.RequireProgram(s.t, "certbot", "certbot"); s.startACME() },
		slow:    true, onEachNode: true, verify: (*recipeSite).verifyCertbot,
	},
	"Back up every night": {
		slow:    true,
		prepare: func(s *recipeSite) { s.addSlowRoute(); s.queueLocalMail("saved") },
		verify: func(s *recipeSite) {
			s.expectPrinted(operatorNode, "quorumta cluster wait; quorumta cluster inspect /var/backups/quorumta/queue-2*", "3 queued messages")
		},
	},
	"Import a Postfix configuration": {replacesSetup: true, verify: (*recipeSite).verifyImport},
	"Set up three nodes with Let's Encrypt": {slow: true, prepare: func(s *recipeSite) { s.startACME() }, verify: func(s *recipeSite) {
		s.awaitPublicCertificates()
		delivers(probe{to: "eve@else.example"}, arrival{to: "eve@else.example", host: "mx.else.example"})(s)
	}},
	"Change and roll back a configuration": {verify: (*recipeSite).verifySizeLimit},
	"Stop a node for maintenance": {
		slow: true, midwayAfter: "cluster drain", midway: func(s *recipeSite) { s.expectFloatingAddress("mx[23]") },
		verify: func(s *recipeSite) { s.runOn("mx1", "quorumta cluster wait") },
	},
	"Reboot unattended":   {verify: (*recipeSite).verifyReboot},
	"Replace a dead node": {slow: true, verify: (*recipeSite).verifyReplacement},
	"Back up and restore a single node": {
		prepare: func(s *recipeSite) { s.addSlowRoute(); s.queueLocalMail("saved") },
	},
}

// expectNoSubmissionPort checks that user add has not applied the edit that adds the listener.
func (s *recipeSite) expectNoSubmissionPort() {
	for _, node := range s.nodes {
		s.runOn(node, `test -z "$(ss -Hltn sport = :587)"`)
	}
}

func (s *recipeSite) verifySubmission() {
	const to = "eve@else.example"
	const outsider = "198.51.100.7"
	s.runOn(operatorNode, "echo open | quorumta user add ben@corp.example")
	for user, password := range map[string]string{"ann@corp.example": "sesame", "ben@corp.example": "open"} {
		delivers(probe{client: outsider, user: user, password: password, from: user, to: to}, arrival{to: to})(s)
	}
	s.expectReply(probe{client: outsider, user: "ann@corp.example", password: "wrong", to: to}, "535")

	// Once the backend is in use, a file with only the next user would lock out the others.
	s.runOn(operatorNode, "mv /etc/quorumta/passwords .")
	s.expectPrinted(operatorNode, "! quorumta apply", "passwords is not in the directory")
	s.expectPrinted(operatorNode, "! quorumta user add carl --generate", "nothing was changed")
	s.runOn(operatorNode, "test ! -e /etc/quorumta/passwords; mv passwords /etc/quorumta")
}

func (s *recipeSite) verifyInbound() {
	const to = "eve@corp.example"
	s.expectReply(probe{client: "203.0.113.2", to: to}, "is on a block list")
	s.expectReply(probe{client: "198.51.100.7", to: to}, "4.7.1")
	s.expectReply(probe{client: "198.51.100.7", to: "eve@else.example"}, "5.7.1")
	delivers(probe{to: to}, arrival{to: to, host: "mail.corp.example"})(s)
}

// within calls f in the network of a machine.
func (s *recipeSite) within(machine string, f func()) {
	s.t.Helper()
	err := inject.InNamespace(fmt.Sprintf("/proc/%d/root/run/netns/%s", s.pid, machine), func() error {
		f()
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
}

// startDovecot runs Dovecot on mx1, with the settings on the page.
func (s *recipeSite) startDovecot() {
	d := smtptest.DovecotMailboxes(s.t, "ann@corp.example")
	s.maildir = filepath.Join(d.Dir, "corp.example/ann")
	path := filepath.Join(filepath.Dir(d.Dir), "dovecot.conf")
	text, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, append(text, codeBlocks(s.t, "recipes.md", "Deliver to Dovecot")[0]...), 0o644)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.within("mx1", func() { d.Start(s.t) })
}

func (s *recipeSite) verifyMailbox() {
	for _, subject := range s.sendToAll(probe{to: "ann+lists@corp.example"}) {
		waitFor(s.t, subject+" in the mailbox", func(context.Context) bool {
			paths, _ := filepath.Glob(filepath.Join(s.maildir, "new/*")) // the pattern is valid
			return slices.ContainsFunc(paths, func(path string) bool {
				text, _ := os.ReadFile(path) // an unreadable message has not arrived
				return strings.Contains(string(text), subject)
			})
		})
	}
}

func (s *recipeSite) startRspamd() {
	for _, node := range s.nodes {
		s.within(node, func() {
			filtertest.StartRspamd(s.t, `worker "normal" { bind_socket = "127.0.0.1:11333"; count = 1; }`, "")
		})
	}
	for _, node := range s.nodes {
		s.awaitOutput("ssh "+node+" curl -s http://127.0.0.1:11333/ping", "pong")
	}
}

// verifyRateLimit checks that root has used up its limit on every node, until that is reset.
func (s *recipeSite) verifyRateLimit() {
	const session = `printf 'HELO x\r\nMAIL FROM:<>\r\nRCPT TO:<eve@else.example>\r\nQUIT\r\n' | sendmail -bs`
	for _, node := range s.nodes {
		s.expectPrinted(node, session, "450 4.7.1 Recipient rate limit exceeded")
	}
	s.runOn(operatorNode, "quorumta rate reset root")
	for _, node := range s.nodes {
		s.expectPrinted(node, session, "250 2.1.5")
	}
}

// addSlowRoute sends the mail for slow.example to its own server, which defers it.
func (s *recipeSite) addSlowRoute() {
	s.configure(operatorNode, `routers: [{name: branch, if: rcpt.domain == "slow.example", mx: {}, ignore_target_hosts: [private]}]`)
	s.runOn(operatorNode, "quorumta apply")
}

// subjectsByNode returns a subject with the word for each node.
func (s *recipeSite) subjectsByNode(word string) (subjects []string) {
	for _, node := range s.nodes {
		subjects = append(subjects, word+" from "+node)
	}
	return subjects
}

// sendLocalMail makes root send a message on every node, with the subjects of subjectsByNode.
func (s *recipeSite) sendLocalMail(word, to string) {
	for i, subject := range s.subjectsByNode(word) {
		s.runOn(s.nodes[i], fmt.Sprintf(`printf 'Subject: %s\n\nhello\n' | sendmail %s`, subject, to))
	}
}

// queueLocalMail is like sendLocalMail for the destination of addSlowRoute, and waits until the mail is deferred.
func (s *recipeSite) queueLocalMail(word string) {
	s.sendLocalMail(word, "ann@slow.example")
	s.awaitQueueLines("Our disk is full")
}

// awaitSuspendedMail waits until the suspension holds the message of every node.
func (s *recipeSite) awaitSuspendedMail() { s.awaitQueueLines("waits for a suspension to end") }

// awaitQueueLines waits until the queue lists as many messages with the text as there are nodes.
func (s *recipeSite) awaitQueueLines(text string) {
	s.awaitOutput(fmt.Sprintf(`ssh %s quorumta queue list | grep -c '%s'`, operatorNode, text), fmt.Sprintf("^%d\n", len(s.nodes)))
}

// verifyPurge checks that none of root's mail is left to deliver, and that its new mail leaves every node.
func (s *recipeSite) verifyPurge() {
	s.runOn(operatorNode, "quorumta queue list >listed; if grep ann@slow.example listed; then false; fi")
	word := fmt.Sprint("resumed ", s.sent)
	s.sendLocalMail(word, "eve@else.example")
	s.expectArrival(s.subjectsByNode(word), arrival{to: "eve@else.example"})
}

// certificateOf returns the certificate that a node presents on port 25, or nil if the handshake fails.
func (s *recipeSite) certificateOf(node string) *x509.Certificate {
	session := s.connect("", nodeAddress(node)+":25")
	defer session.Close()
	if err := session.StartTLS(&tls.Config{InsecureSkipVerify: true}); err != nil {
		s.t.Log(err)
		return nil
	}
	state, _ := session.TLSConnectionState() // the handshake has succeeded
	return state.PeerCertificates[0]
}

// awaitPublicCertificates waits until each node presents a certificate from the ACME CA for its own name.
func (s *recipeSite) awaitPublicCertificates() {
	for _, node := range s.nodes {
		waitFor(s.t, "the certificate of "+node, func(context.Context) bool {
			c := s.certificateOf(node)
			return c != nil && strings.HasPrefix(c.Issuer.CommonName, "Pebble") && c.VerifyHostname(node+".corp.example") == nil
		})
	}
}

func (s *recipeSite) verifyCertbot() {
	s.awaitPublicCertificates()
	first := s.certificateOf(operatorNode)
	// The machines share certbot's directory, so the renewal names its certificate.
	s.runOn(operatorNode, "certbot renew --quiet --force-renewal --no-random-sleep-on-renew --cert-name $(hostname -f)")
	waitFor(s.t, "the renewed certificate", func(context.Context) bool {
		c := s.certificateOf(operatorNode)
		return c != nil && !c.Equal(first)
	})
}

func (s *recipeSite) verifyImport() {
	delivers(probe{to: "eve@else.example"}, arrival{to: "eve@else.example", host: "mail.corp.example"})(s)
	s.runOn(operatorNode, "quorumta test alert --all-nodes")
	s.expectNotifiers("10.0.0.1", "10.0.0.2", "10.0.0.3")
	for _, node := range s.nodes {
		s.runOn(node, "grep ^keep: /etc/quorumta/quorumta.yaml; grep ^tls: /etc/quorumta/quorumta.yaml")
	}
}

func (s *recipeSite) verifySizeLimit() {
	for _, node := range s.nodes {
		session := s.connect("", nodeAddress(node)+":25")
		if _, size := session.Extension("SIZE"); size != "30000000" {
			s.t.Errorf("%s announces the size %q, want 30 MB", node, size)
		}
		_ = session.Close() // nothing was sent
	}
}

// expectFloatingAddress waits until a machine that matches the pattern holds the address, and sends mail through it.
func (s *recipeSite) expectFloatingAddress(pattern string) {
	s.awaitHolder(pattern)
	subject, err := s.submit(floatingAddress, probe{to: "eve@else.example"})
	if err != nil {
		s.t.Fatal(err)
	}
	s.expectArrival([]string{subject}, arrival{to: "eve@else.example"})
}

// verifyReboot runs the job on every node, with a systemctl that only prints its argument. The next node must
// wait until the approved one has restarted.
func (s *recipeSite) verifyReboot() {
	const job = `systemctl() { echo "[$1]"; }; eval "$(cut -d' ' -f7- /etc/cron.d/quorumta-reboot)" || echo "[skipped]"`
	s.expectPrinted(operatorNode, job, "[skipped]")
	impatientJob := strings.Replace(job, "/etc/cron.d/quorumta-reboot", "/etc/cron.d/quorumta-reboot | sed 's/--reserve/& --wait 1s/'", 1)
	for i, node := range s.nodes {
		s.expectPrinted(node, "touch /run/reboot-required; "+job, "[reboot]")
		s.expectPrinted(s.nodes[(i+1)%len(s.nodes)], "touch /run/reboot-required; "+impatientJob, "[skipped]")
		s.runOn(node, "systemctl restart quorumta; quorumta cluster wait --local")
	}
}

// verifyReplacement checks that the new node can take the floating address.
func (s *recipeSite) verifyReplacement() {
	s.runOn("mx3", "quorumta cluster wait")
	s.awaitOutput("quorumta cluster status", `floating address 10\.0\.0\.10: holder: n\d; could take it: n\d and n\d\n`)
	s.expectFloatingAddress(`mx\d`)
}
