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

// checkCredentials returns an error if checkTargetCredentials fails for all upstreams of a routing decision.
func (s *simulator) checkCredentials(d route.Decision, input *policy.Input) error {
	targets := []route.Target{d.Target}
	if d.Upstreams != nil {
		targets = d.Upstreams.Targets
	}
	return failsForAll(targets, func(target route.Target) error {
		target.Data = d.Target.Data
		target, err := s.tracer.WithEgress(target, input)
		if err != nil {
			return err
		}
		return checkTargetCredentials(target)
	})
}

// checkTargetCredentials returns an error if no host of target can be used, because a file of the transport's TLS
// settings, logins or proxies cannot be loaded.
func checkTargetCredentials(target route.Target) error {
	w := target.Egress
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
		err = check(x)
		if err == nil {
			break
		}
	}
	return err
}

// lacksPermission reports whether the user may not read one of the secret files of f. The node's user probably may.
func lacksPermission(f *config.File) bool {
	return slices.ContainsFunc(f.FileRefs(), func(n config.FileRef) bool {
		if !n.Secret || n.NodeSpecific || n.Kind != schema.File {
			return false
		}
		file, err := os.Open(n.Path)
		if err == nil {
			_ = file.Close()
		}
		return errors.Is(err, fs.ErrPermission)
	})
}
