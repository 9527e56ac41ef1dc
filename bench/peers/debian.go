package peers

import (
	"errors"
	"os"
	"path/filepath"

	"quorumta/bench/subject"
)

// newPostfix configures a Postfix instance. It syncs the queue file before 250.
func newPostfix(r *sandbox, p subject.Place) (subject.Subject, error) {
	s, address, err := newSettings(p)
	if err != nil {
		return nil, err
	}
	if err := preparePostfix(r, s); err != nil {
		return nil, err
	}
	return r.daemon("postfix", p.Dir, address, "postfix", "-c", filepath.Join(p.Dir, "etc"), "start-fg"), nil
}

// preparePostfix writes the Postfix configuration and creates its directories.
func preparePostfix(r *sandbox, s settings) error {
	return errors.Join(s.write("postfix-main.cf", "etc/main.cf"), s.write("postfix-master.cf", "etc/master.cf"),
		r.runScript(`mkdir -p "$1/spool" "$1/log" && install -d -o postfix -g postfix "$1/data"`, s.Dir))
}

// newExim configures an Exim instance that delivers each message immediately.
func newExim(r *sandbox, p subject.Place) (subject.Subject, error) { return configureExim(r, p, false) }

// newQueueOnlyExim configures Exim with queue_only, in which it accepts fastest, and a queue runner every two
// seconds.
func newQueueOnlyExim(r *sandbox, p subject.Place) (subject.Subject, error) {
	return configureExim(r, p, true)
}

// configureExim configures an Exim instance, optionally with queue_only.
func configureExim(r *sandbox, p subject.Place, queueOnly bool) (subject.Subject, error) {
	s, address, err := newSettings(p)
	if err != nil {
		return nil, err
	}
	s.QueueOnly = queueOnly
	err = errors.Join(s.write("exim.conf", "exim4.conf"),
		r.runScript(`install -d -o Debian-exim -g Debian-exim "$1/spool" "$1/log"`, p.Dir))
	if err != nil {
		return nil, err
	}
	// Exim trusts only its compiled-in configuration path when it re-executes itself.
	r = r.bind(filepath.Join(p.Dir, "exim4.conf"), "/etc/exim4/exim4.conf")
	every := "-q20s"
	if queueOnly {
		every = "-q2s"
	}
	return r.daemon("exim", p.Dir, address, "exim4", "-bdf", every), nil
}

// newOpenSMTPD configures an OpenSMTPD instance. It does not sync messages.
func newOpenSMTPD(r *sandbox, p subject.Place) (subject.Subject, error) {
	s, address, err := newSettings(p)
	if err != nil {
		return nil, err
	}
	spool := filepath.Join(p.Dir, "spool")
	err = errors.Join(s.write("smtpd.conf", "smtpd.conf"), os.Mkdir(spool, 0o711))
	if err != nil {
		return nil, err
	}
	r = r.bind(spool, "/var/spool/smtpd")
	return r.daemon("opensmtpd", p.Dir, address, "smtpd", "-d", "-f", filepath.Join(p.Dir, "smtpd.conf")), nil
}
