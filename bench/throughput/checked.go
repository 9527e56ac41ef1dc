package throughput

import (
	"context"
	"errors"
	"path/filepath"

	"quorumta/bench/harness"
)

// InstallChecked installs Postfix with the checks in setup: Dovecot for authentication, pypolicyd-spf, OpenDKIM for
// verifying and signing, and OpenDMARC. Their resource usage is counted together. The DNS server of setup must listen
// on port 53.
func InstallChecked(ctx context.Context, dir string, setup *CheckedSetup) (harness.SubjectKind, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return harness.SubjectKind{}, err
	}
	r, err := openSandbox(ctx, filepath.Join(dir, "postfix-checked"),
		"postfix", "dovecot-core", "opendkim", "opendmarc", "postfix-policyd-spf-python")
	if err != nil {
		return harness.SubjectKind{}, err
	}
	return harness.SubjectKind{Name: "postfix", New: func(p harness.SubjectEnv) (harness.Subject, error) { return newCheckedPostfix(r, p, setup) }}, nil
}

// startWithHelpers is a script that starts the helper daemons, and Postfix once their sockets exist.
const startWithHelpers = `dovecot -F -c "$0/dovecot.conf" &
opendkim -f -x "$0/etc/opendkim-verify.conf" &
opendkim -f -x "$0/etc/opendkim-sign.conf" &
opendmarc -f -c "$0/etc/opendmarc.conf" &
for s in dovecot/postfix dkim-verify dkim-sign dmarc; do
	until [ -S "/run/$s" ]; do sleep 0.05; done
done
exec postfix -c "$0/etc" start-fg`

// newCheckedPostfix configures Postfix and its helper daemons for the checks in setup.
func newCheckedPostfix(r *sandbox, p harness.SubjectEnv, setup *CheckedSetup) (harness.Subject, error) {
	s, address, err := newPeerSettings(p)
	if err != nil {
		return nil, err
	}
	s.Site = setup.SubmissionSetup
	s.Checks = setup
	errs := []error{s.write("dovecot.conf", "dovecot.conf"), s.write("checked-resolv.conf", "resolv.conf"), preparePostfix(r, s)}
	for _, name := range []string{"policyd-spf.conf", "opendkim-verify.conf", "opendkim-sign.conf", "opendkim-keys", "opendkim-senders", "opendkim-hosts",
		"opendmarc.conf", "opendmarc-ignored"} {
		errs = append(errs, s.write(name, "etc/"+name))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	r = r.bind(filepath.Join(p.Dir, "resolv.conf"), "/etc/resolv.conf")
	return r.daemon("postfix", p.Dir, address, "sh", "-c", startWithHelpers, p.Dir), nil
}
