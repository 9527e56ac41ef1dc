package throughput

import (
	"context"
	"errors"
	"path/filepath"

	"quorumta/bench/harness"
)

// InstallSubmission installs Postfix with the rules in setup and Dovecot for authentication. Their resource usage is
// counted together.
func InstallSubmission(ctx context.Context, dir string, setup *SubmissionSetup) (harness.SubjectKind, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return harness.SubjectKind{}, err
	}
	r, err := openSandbox(ctx, filepath.Join(dir, "postfix-dovecot"), "postfix", "dovecot-core")
	if err != nil {
		return harness.SubjectKind{}, err
	}
	return harness.SubjectKind{Name: "postfix", New: func(p harness.SubjectEnv) (harness.Subject, error) { return newSubmissionPostfix(r, p, setup) }}, nil
}

// startWithDovecot is a script that starts Dovecot, and Postfix once its socket exists.
const startWithDovecot = `dovecot -F -c "$0/dovecot.conf" &
until [ -S /run/dovecot/postfix ]; do sleep 0.05; done
exec postfix -c "$0/etc" start-fg`

// newSubmissionPostfix configures Postfix and Dovecot with the rules and accounts in setup.
func newSubmissionPostfix(r *sandbox, p harness.SubjectEnv, setup *SubmissionSetup) (harness.Subject, error) {
	s, address, err := newPeerSettings(p)
	if err != nil {
		return nil, err
	}
	s.Site = setup
	if err := errors.Join(s.write("dovecot.conf", "dovecot.conf"), preparePostfix(r, s)); err != nil {
		return nil, err
	}
	return r.daemon("postfix", p.Dir, address, "sh", "-c", startWithDovecot, p.Dir), nil
}
