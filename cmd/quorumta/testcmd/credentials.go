package testcmd

import (
	"crypto/tls"
	"errors"
	"io/fs"
	"os"
	"slices"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/delivery/egress"
	"quorumta/delivery/route"
	"quorumta/policy"
)

// checkCredentials returns an error if checkTarget fails for all upstreams of a routing decision.
func (s *simulator) checkCredentials(d route.Decision, facts *policy.Input) error {
	targets := []route.Target{d.Target}
	if d.WaysOut != nil {
		targets = d.WaysOut.Targets
	}
	return failsForAll(targets, func(target route.Target) error {
		target.Data = d.Target.Data
		target, err := s.tracer.Leaving(target, facts)
		if err != nil {
			return err
		}
		return checkTarget(target)
	})
}

// checkTarget returns an error if no host of target can be used, because a file of the transport's TLS
// settings, logins or proxies cannot be loaded.
func checkTarget(target route.Target) error {
	w := target.Way
	if w == nil || w.Settings == nil || len(target.Hosts) == 0 {
		return nil
	}
	if err := w.TLS.Apply(&tls.Config{MinVersion: tls.VersionTLS12}); err != nil {
		return err
	}
	if err := failsForAll(w.Socks, func(s egress.Socks) (err error) {
		if s.PasswordFile != "" {
			_, err = egress.ReadSecret(s.PasswordFile)
		}
		return err
	}); err != nil {
		return err
	}
	return failsForAll(target.Hosts, func(h route.Host) (err error) {
		if l := w.LoginFor(h.Name, h.Port); l != nil && !l.Optional {
			_, err = l.Credentials()
		}
		return err
	})
}

// failsForAll returns the last error if check fails for every alternative, and otherwise nil.
func failsForAll[T any](alternatives []T, check func(T) error) (err error) {
	for _, x := range alternatives {
		if err = check(x); err == nil {
			break
		}
	}
	return err
}

// lacksPermission reports whether the user may not read one of the secret files of f. The node's user probably may.
func lacksPermission(f *config.File) bool {
	return slices.ContainsFunc(f.Needs(), func(n config.FileRef) bool {
		if !n.Secret || n.Local || n.Kind != schema.File {
			return false
		}
		file, err := os.Open(n.Path)
		if err == nil {
			_ = file.Close()
		}
		return errors.Is(err, fs.ErrPermission)
	})
}
