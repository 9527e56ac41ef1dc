package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"quorumta/bench/inject"
	"quorumta/smtp/smtptest"
)

// setUpThreeNodes follows the installation page, without the flags of init that older packages lack.
func (l lab) setUpThreeNodes(unsupported ...string) {
	l.t.Helper()
	create, addUser, _ := strings.Cut(codeBlocks(l.t, "installation.md", "Three nodes for authenticated users")[0], "\n")
	for _, flag := range unsupported {
		create = strings.Replace(create, flag, "", 1)
	}
	l.runOn("mx1", "(echo sesame; echo "+worldWebhook+") | "+create)
	l.runOn("mx1", "echo secret | "+addUser)
	l.join("mx2", "mx3")
}

// join adds machines to the cluster of mx1, as the installation page does.
func (l lab) join(machines ...string) {
	l.t.Helper()
	token, join, _ := strings.Cut(codeBlocks(l.t, "installation.md", "Three nodes for authenticated users")[1], "\n")
	for _, name := range machines {
		l.runOn(name, "echo "+strings.TrimSpace(l.runOn("mx1", token))+" | "+join)
	}
}

// expectMail submits a message on a port of each node. All must reach the smarthost for the wanted recipient, signed
// and with the relay's login.
func (l lab) expectMail(step string, port int, to, want string) {
	l.t.Helper()
	for _, name := range labMachines {
		l.runOn(name, "quorumta cluster wait")
		subject := step + " through " + name
		l.runOn("mx1", fmt.Sprintf("swaks -S --server %s.corp.example:%d --tls --auth-user ann@corp.example --auth-password secret "+
			"--from ann@corp.example --to %s --header 'Subject: %s'", name, port, to, subject))
		m := l.awaitMessage(subject)
		if m.Login != "relay@corp.example" || !strings.Contains(m.Content, "DKIM-Signature:") || !strings.Contains(fmt.Sprint(m.To), want) {
			l.t.Fatalf("the smarthost received %+v, want a login, a signature and the recipient %s", m, want)
		}
	}
}

// awaitMessage returns the first message with the subject that leaves the machines.
func (l lab) awaitMessage(subject string) smtptest.Message {
	l.t.Helper()
	waitFor(l.t, "the message "+subject, func(context.Context) bool { return len(l.arrived(subject)) > 0 })
	return l.arrived(subject)[0]
}

// changeSmarthostPassword makes the provider reject the relay's earlier password.
func (l lab) changeSmarthostPassword(password string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.passwords["relay@corp.example"] = password
}

// leaveRejectedEdits makes a different invalid edit on each node, which apply must reject.
func (l lab) leaveRejectedEdits() {
	l.t.Helper()
	edits := []string{"echo 'limitz: {}' >>quorumta.yaml", ": >teams", "echo 'invalid: [' >>quorumta.yaml"}
	for i, name := range labMachines {
		l.runOn(name, "cd /etc/quorumta; "+edits[i])
		l.expectFailure(name, "quorumta apply")
	}
}

// rebootUnattended runs the recipe's cron job on mx2, first while the cluster cannot spare that node.
func (l lab) rebootUnattended() {
	l.t.Helper()
	all := recipes(l.t)
	recipe := all[slices.IndexFunc(all, func(r *recipe) bool { return r.title == "Reboot unattended" })]
	l.runOn("mx2", recipe.steps[0].command+"; touch /run/reboot-required")
	job := strings.TrimSpace(l.runOn("mx2", "cut -d ' ' -f 7- /etc/cron.d/quorumta-reboot; rm /etc/cron.d/quorumta-reboot"))
	l.runOn("mx3", "systemctl stop quorumta")
	l.expectFailure("mx2", strings.Replace(job, "--spare", "--spare --wait 3s", 1))
	l.runOn("mx3", "systemctl start quorumta")
	out, _ := l.execute("on", "mx2", "sh", "-c", job) // the shutdown may end the command
	if _, err := l.execute("flock", "--timeout", "120", "/run/lab/mx2/running", "true"); err != nil {
		l.t.Fatalf("the job did not shut down mx2: %s", out)
	}
	l.control("boot", "mx2")
	l.runOn("mx2", "quorumta cluster wait")
}

// replaceNode destroys a machine, and joins a new one through a survivor with the manual's two commands.
func (l lab) replaceNode(dead, survivor int) {
	l.t.Helper()
	machine := labMachines[dead-1]
	member := labMachines[survivor-1]
	l.provision("new", machine)
	l.runOn(member, fmt.Sprintf(`timeout 60 sh -c 'until quorumta cluster status | grep -E "10.0.0.%d:7900 +no"; do sleep 1; done'`, dead))
	token, join, _ := strings.Cut(codeBlocks(l.t, "operations.md", "Replace a dead node")[0], "\n")
	values := strings.NewReplacer("TOKEN", strings.TrimSpace(l.runOn(member, token)),
		"NAME", fmt.Sprint("n", dead), "10.0.0.1", fmt.Sprint("10.0.0.", survivor))
	l.runOn(machine, values.Replace(join))
}

// TestSystemdManual operates the three nodes of the installation page, and sends mail through each after every step.
func TestSystemdManual(t *testing.T) {
	const bob, team, carol = "bob@else.example", "team@corp.example", "carol@else.example"
	l := newLab(t)
	l.provision("new", labMachines...)
	l.setUpThreeNodes()
	l.expectMail("setup", 587, bob, bob)

	l.changeSmarthostPassword("barley")
	l.runOn("mx2", "echo barley >/etc/quorumta/smarthost.password; quorumta apply")
	l.expectMail("password", 587, bob, bob)

	l.runOn("mx3", `cd /etc/quorumta; echo 'team: `+carol+`' >teams
		sed -i '/^routers:/a\  - {name: teams, if: rcpt.domain == "corp.example", redirect: {files: [teams]}}' quorumta.yaml; quorumta apply`)
	l.expectMail("alias", 587, team, carol)

	l.runOn("mx1", `sed -i '/^listeners:/a\  - {name: other, address: ":2587", tls: require, logins: [people], submission: {}}' /etc/quorumta/quorumta.yaml; quorumta apply`)
	l.expectMail("listener", 2587, team, carol)

	l.runOn("mx2", "echo 'team: wrong@else.example' >/etc/quorumta/teams; quorumta apply")
	l.expectMail("mistake", 2587, team, "wrong@else.example")
	l.runOn("mx3", "quorumta cluster config rollback")
	l.runOn("mx2", "grep carol /etc/quorumta/teams")
	l.expectMail("rollback", 2587, team, carol)

	l.rebootUnattended()
	l.leaveRejectedEdits()
	l.control("reboot", labMachines...)
	l.expectMail("reboot with rejected edits", 2587, team, carol)
	for _, name := range labMachines {
		l.runOn(name, "quorumta apply --discard; quorumta check; grep carol /etc/quorumta/teams")
	}

	l.replaceNode(1, 2)
	l.expectMail("replacement of the first node", 2587, team, carol)
	l.replaceNode(3, 1)
	l.expectMail("replacement", 2587, team, carol)

	l.runOn("mx2", `sed -i '/^  rcpt:/a\    - {name: later, if: rcpt.local == "later", do: hold}' /etc/quorumta/quorumta.yaml; quorumta apply`)
	l.runOn("mx2", "echo 'Subject: queued' | sendmail later@else.example")
	l.runOn("mx2", codeBlocks(t, "backup.md", "Create a backup")[0])
	l.provision("new", labMachines...)
	l.runOn("mx1", codeBlocks(t, "backup.md", "Restore a backup")[0])
	l.join("mx2", "mx3")
	l.expectMail("restore", 2587, team, carol)
	if len(l.arrived("queued")) > 0 {
		t.Error("the held message has left before its release")
	}
	l.control("crash", labMachines...)
	l.control("boot", labMachines...)
	l.expectMail("power failure", 2587, team, carol)
	l.runOn("mx3", "quorumta queue release --restored; quorumta queue release --all")
	l.awaitMessage("queued")
}

// TestSystemdREADME installs three machines with the README's commands. A device that never retries then sends to the
// floating address while its holder is lost and, with the fallback queue, its next holder too.
func TestSystemdREADME(t *testing.T) {
	for _, c := range []struct {
		name, flags string
		losses      int
	}{{"Default", "", 1}, {"FallbackQueue", " --fallback-queue", 2}} {
		t.Run(c.name, func(t *testing.T) {
			l := newLab(t)
			readme := readREADMECommands(t)
			l.control("new", labMachines...)
			for _, name := range labMachines {
				l.runOn(name, "cd /packages/new; "+readme.install+" >/dev/null")
			}
			l.runOn("mx1", readme.create+c.flags)
			l.runOn("mx2", l.joinCommand(readme))
			l.runOn("mx3", l.joinCommand(readme))
			l.runOn("mx1", readme.testAlert)
			l.expectNotifiers("10.0.0.1", "10.0.0.2", "10.0.0.3")

			running := slices.Clone(labMachines)
			holder := l.sendAsDevice("setup", running)
			l.expectPrinted(holder, "quorumta cluster floating-address "+floatingAddress, "already set up")
			var lost []string
			for range c.losses {
				l.control("crash", holder)
				lost = append(lost, holder)
				running = slices.DeleteFunc(running, func(name string) bool { return name == holder })
				holder = l.sendAsDevice("loss of "+holder, running)
			}

			// The machines that return start keepalived by themselves, and take over when the holder undoes its setup.
			l.control("boot", lost...)
			l.runOn(holder, "quorumta cluster wait")
			for _, name := range running {
				l.runOn(name, codeBlocks(t, "high-availability.md", "A floating address")[1])
			}
			l.sendAsDevice("reboot", lost)
			l.expectNoAddressAlert()
		})
	}
}

// sendAsDevice waits until exactly one of the machines has the floating address, and returns it. It then sends several
// messages to the address without retrying, all of which must arrive.
func (l lab) sendAsDevice(step string, machines []string) (holder string) {
	l.t.Helper()
	waitFor(l.t, "one machine to hold the address", func(context.Context) bool {
		holders := slices.DeleteFunc(slices.Clone(machines), func(name string) bool {
			out, _ := l.execute("on", name, "ip", "address", "show", "to", floatingAddress)
			return out == ""
		})
		holder = strings.Join(holders, " ")
		return len(holders) == 1
	})
	for i := range 10 {
		subject := fmt.Sprintf("message %d after %s", i, step)
		err := inject.InNamespace(fmt.Sprintf("/proc/%d/ns/net", l.pid), func() error {
			return testSubmit(floatingAddress+":25", "scanner@corp.example", "bob@else.example", "Subject: "+subject+"\r\n\r\nscan\r\n")
		})
		if err != nil {
			l.t.Fatalf("%s: %v", subject, err)
		}
		l.awaitMessage(subject)
	}
	return holder
}

// Earlier versions ignored the files in /etc/quorumta after a push. An upgrade must not bring them into use.
func TestSystemdUpgrade(t *testing.T) {
	const bob = "bob@else.example"
	l := newLab(t)
	l.provision("old", labMachines...)
	for _, name := range labMachines {
		l.runOn(name, "hostname "+name+".corp.example") // these packages do not look up the domain
	}
	l.setUpThreeNodes("--alert-webhook slack")
	for _, name := range labMachines {
		l.runOn(name, "echo stale >/etc/quorumta/smarthost.password; : >/etc/quorumta/passwords")
	}
	l.expectMail("old packages", 587, bob, bob)
	for _, name := range labMachines {
		l.runOn(name, "systemctl stop quorumta")
	}
	for _, name := range labMachines {
		l.runOn(name, "apt-get -qq install /packages/new/*.deb; systemctl start --no-block quorumta")
	}
	for _, name := range labMachines {
		l.runOn(name, "quorumta cluster wait --local")
	}
	l.expectMail("new packages", 587, bob, bob)
	l.runOn("mx1", "quorumta cluster upgrade finish")
	for _, name := range labMachines {
		l.runOn(name, "cd /etc/quorumta; timeout 60 sh -c 'until grep sesame smarthost.password; do sleep 1; done'; grep -r stale saved-edits")
	}
	l.expectMail("finished upgrade", 587, bob, bob)
	l.changeSmarthostPassword("barley")
	l.runOn("mx3", "echo barley >/etc/quorumta/smarthost.password; quorumta apply")
	l.expectMail("password", 587, bob, bob)
}

// TestSystemdPackage takes one machine from the installation to the purge.
func TestSystemdPackage(t *testing.T) {
	l := newLab(t)
	l.provision("new", "mx1")
	l.expectFailure("mx1", "systemctl start quorumta")
	l.awaitOutput("systemctl is-active quorumta", "^inactive")

	l.runOn("mx1", `apt-get -qq install bsd-mailx php-cli git-email libmailtools-perl >/dev/null
		quorumta init; quorumta check; newaliases
		echo '* * * * * root echo by cron' >/etc/cron.d/test
		echo text | mail -s "by mail" root
		php -r 'exit(mail("root", "by PHP", "text") ? 0 : 1);'
		git init -q; git config user.name Ann; git config user.email ann@corp.example
		git commit -q --allow-empty -m "by git"; git format-patch -q --root --always
		git send-email --quiet --confirm=never --suppress-cc=all --to root@mx1.corp.example ./*.patch
		systemctl stop quorumta; echo text | mail -s "by the spool" root; systemctl start quorumta
		echo text | mail -s waits ann@slow.example`)
	l.awaitOutput("ps -o user= -C quorumta", "^quorumta\n$")

	l.runOn("mx1", "echo 'invalid: [' >>/etc/quorumta/quorumta.yaml; quorumta cluster status")
	l.expectFailure("mx1", "systemctl reload quorumta")
	l.runOn("mx1", "sed -i '$d' /etc/quorumta/quorumta.yaml; systemctl reload quorumta")

	l.runOn("mx1", `systemctl stop quorumta; sed -i 's/127.0.0.1:25/systemd:smtp/' /etc/quorumta/quorumta.yaml
		systemctl enable quorumta-smtp.socket; systemctl start quorumta
		opened() { systemctl show -p ActiveEnterTimestampMonotonic quorumta-smtp.socket; }
		before=$(opened); systemctl restart quorumta; test "$(opened)" = "$before"
		quorumta cluster wait; swaks -S --server 127.0.0.1 --to root@localhost --body "by SMTP"`)
	for _, source := range []string{"mail", "PHP", "git", "the spool", "SMTP", "cron"} {
		l.awaitOutput("grep 'by "+source+"' /var/mail/root", source)
	}
	l.runOn("mx1", "quorumta cluster drain --force $(awk '/^node:/ {print $2}' /etc/quorumta/quorumta.yaml)")
	l.awaitOutput("systemctl is-active quorumta", "^inactive")
	l.expectFailure("mx1", "swaks -S --server 127.0.0.1 --quit-after banner")

	l.runOn("mx1", `systemctl start quorumta; apt-get -qq remove quorumta quorumta-client bsd-mailx; test ! -e /usr/sbin/sendmail
		apt-get -qq install /packages/new/*.deb; systemctl is-active quorumta`)
	l.awaitOutput("mailq", "ann@slow.example")
	l.runOn("mx1", `apt-get -qq purge quorumta quorumta-client
		for path in /etc/quorumta /var/spool/quorumta /var/lib/quorumta/data; do test ! -e $path; done`)
}

// TestSystemdMigration follows the guides from Debian's three mail servers, and extends the former Postfix to a cluster.
func TestSystemdMigration(t *testing.T) {
	for _, server := range []struct{ debian, name string }{{"postfix", "Postfix"}, {"exim4", "Exim"}, {"sendmail", "Sendmail"}} {
		t.Run(server.debian, func(t *testing.T) {
			l := newLab(t)
			l.control("new", "mx1")
			l.runOn("mx1", "useradd --create-home ann; apt-get -qq install "+server.debian+" >/dev/null")
			if server.debian == "postfix" {
				l.runOn("mx1", `echo 'ops: carol@else.example' >>/etc/aliases; newaliases
					echo 'team@corp.example dave@else.example' >/etc/postfix/virtual; postmap /etc/postfix/virtual
					postconf virtual_alias_maps=hash:/etc/postfix/virtual`)
			}
			l.migrate(server.name)
			l.runOn("mx1", `quorumta cluster wait; echo 'Subject: by sendmail' | sendmail ann; echo 'Subject: for root' | sendmail root
				swaks -S --server 127.0.0.1 --from root@localhost --to ann@localhost --body 'by SMTP'`)
			l.awaitOutput("cat /var/mail/ann", "by sendmail")
			l.awaitOutput("cat /var/mail/ann", "by SMTP")
			l.awaitOutput("cat /var/mail/*", "for root")
			if server.debian == "postfix" {
				l.extendImportedRelay()
			}
		})
	}
}

// migrate follows the guide from a mail server on mx1.
func (l lab) migrate(server string) {
	l.t.Helper()
	const standalone = "PATH=/opt/usr/bin:$PATH; "
	l.runOn("mx1", "cp /packages/new/*.deb .; dpkg -x quorumta_*.deb /opt")
	l.runOn("mx1", standalone+codeBlocks(l.t, "from-"+strings.ToLower(server)+".md", "Migrating from "+server)[0]+
		"sed '/^Converted:/,$d' report; grep -q '^Verdict: ready' report")
	compare, _, _ := strings.Cut(codeBlocks(l.t, "from-postfix.md", "Comparing")[0], "\n")
	l.runOn("mx1", standalone+compare)
	for step := range strings.Lines(codeBlocks(l.t, "from-postfix.md", "Switching over")[0]) {
		if strings.Contains(step, "import install") { // the guide says to follow its advice and to repeat it
			l.runOn("mx1", "{ "+step+`} 2>&1 | grep -oP ' runs as[^:]*: \K.*' | bash -e`)
		}
		l.runOn("mx1", step)
	}
}

// extendImportedRelay purges Postfix and adds two nodes. Each must use the imported tables under its own host name.
func (l lab) extendImportedRelay() {
	l.t.Helper()
	l.runOn("mx1", "apt-get -qq purge postfix; rm -rf /etc/postfix; quorumta check")
	l.provision("new", "mx2", "mx3")
	l.join("mx2", "mx3")
	for _, name := range labMachines {
		l.runOn(name, "quorumta cluster wait")
		for to, want := range map[string]string{"ops": "carol@else.example", "team@corp.example": "dave@else.example"} {
			subject := "for " + to + " through " + name
			l.runOn(name, "echo 'Subject: "+subject+"' | sendmail "+to)
			if m := l.awaitMessage(subject); !strings.Contains(fmt.Sprint(m.To), want) || !strings.Contains(m.Content, "by "+name+".corp.example") {
				l.t.Errorf("the next hop received %+v, want a message for %s that %s has accepted", m, want, name)
			}
		}
	}
}
