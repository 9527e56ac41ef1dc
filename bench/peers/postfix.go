package peers

import (
	"errors"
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
