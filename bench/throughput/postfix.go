package throughput

import (
	"context"
	"errors"
	"path/filepath"

	"quorumta/bench/harness"
)

// newPostfix configures a Postfix instance. It syncs the queue file before 250.
func newPostfix(r *sandbox, p harness.SubjectEnv) (harness.Subject, error) {
	s, address, err := newPeerSettings(p)
	if err != nil {
		return nil, err
	}
	if err := preparePostfix(r, s); err != nil {
		return nil, err
	}
	return r.daemon("postfix", p.Dir, address, "postfix", "-c", filepath.Join(p.Dir, "etc"), "start-fg"), nil
}

// restoreDefaults is a script that removes the throughput tuning from the instance in $1, and applies the settings in
// the other arguments.
const restoreDefaults = `etc=$1/etc
shift
postconf -c "$etc" -X default_destination_concurrency_limit smtp_destination_concurrency_limit initial_destination_concurrency \
	minimal_backoff_time maximal_backoff_time queue_run_delay in_flow_delay max_use default_process_limit
for setting; do postconf -c "$etc" -e "$setting"; done`

// InstallDefaultPostfix installs Postfix with its default concurrency and retry times, except for the given settings,
// each NAME=VALUE.
func InstallDefaultPostfix(ctx context.Context, dir string, settings ...string) (harness.SubjectKind, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return harness.SubjectKind{}, err
	}
	return installDebian(ctx, dir, "postfix", func(r *sandbox, p harness.SubjectEnv) (harness.Subject, error) {
		s, err := newPostfix(r, p)
		if err != nil {
			return nil, err
		}
		return s, r.runScript(restoreDefaults, append([]string{p.Dir}, settings...)...)
	})
}

// preparePostfix writes the Postfix configuration and creates its directories.
func preparePostfix(r *sandbox, s peerSettings) error {
	return errors.Join(s.write("postfix-main.cf", "etc/main.cf"), s.write("postfix-master.cf", "etc/master.cf"),
		r.runScript(`mkdir -p "$1/spool" "$1/log" && install -d -o postfix -g postfix "$1/data"`, s.Dir))
}
