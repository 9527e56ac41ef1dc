package kubecmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/cluster/identity"
	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/internal/fileutil"
	"quorumta/node/recovery"
	"quorumta/node/setup"
	"quorumta/queue/fallback"
)

type prepareCmd struct {
	Release release `embed:""`
	Machine string  `env:"QUORUMTA_MACHINE" help:"Name of the Kubernetes node that runs the pod."`
}

// preparation is one run of the init container.
type preparation struct {
	*release
	// file is the chart's configuration, as if it were on the volume.
	file *config.File
	// isHeld is set once the volume has been handed to the administrator for maintenance.
	isHeld bool
	// The remaining fields are read from the API at each attempt. secret is nil if the node has no Secret.
	zone   string
	state  map[string]string
	secret fileContents
}

// Run prepares the volume for "quorumta serve". It waits until the node has data or may start without any, and
// until maintenance has ended.
func (c *prepareCmd) Run(ctx context.Context, s cli.Streams) error {
	r := &c.Release
	if err := r.connect(s.Err); err != nil {
		return err
	}
	f, err := r.inspect(r.configDir())
	if err != nil {
		return err
	}
	p := &preparation{release: r, file: f}
	if err := r.protectClaim(ctx); err != nil {
		r.logf("warning: %v; the agent will retry", err)
	}
	return r.retry(ctx, func() error { return p.attempt(ctx, c.Machine) })
}

// attempt returns nil if the node may start, and otherwise what it is waiting for.
func (p *preparation) attempt(ctx context.Context, machine string) error {
	if err := recovery.CheckInterrupted(p.file.DataDir); err != nil { // the volume may look empty
		return err
	}
	if err := p.recordRecovery(ctx); err != nil {
		return err
	}
	if err := p.readClusterState(ctx, machine); err != nil {
		return err
	}
	if !inMaintenance(p.state) {
		return p.prepare(ctx)
	}
	if !p.isHeld {
		if err := p.prepare(ctx); err != nil {
			return err
		}
		p.isHeld = true
	}
	return errInMaintenance
}

// readClusterState gets the state, the node's Secret and the zone.
func (p *preparation) readClusterState(ctx context.Context, machine string) error {
	state, err := getObject[configMap](ctx, p.api, p.stateName())
	switch isMissing := errors.Is(err, errNotFound); {
	case isMissing && !p.hasData():
		return fmt.Errorf("the ConfigMap %s does not exist; run helm upgrade, whose hook creates it", p.stateName())
	case !isMissing && err != nil:
		return err
	}
	secret, err := findObject[kubeSecret](ctx, p.api, p.Node)
	p.state = state.Data
	p.secret = nil
	if secret != nil {
		p.secret = secret.Data
	}
	if err != nil || p.ZoneLabel == "" {
		return err
	}
	m, err := getObject[kubeNode](ctx, p.api, machine)
	p.zone = m.Labels[p.ZoneLabel]
	if err == nil && p.zone == "" {
		return fmt.Errorf("the machine %s has no label %s, which zones.enabled requires", machine, p.ZoneLabel)
	}
	return err
}

// mayBootstrap reports whether the permission to bootstrap is still unused.
func (p *preparation) mayBootstrap() bool {
	return p.state[keyBootstrap] == bootstrapAllowed && !p.Founded
}

// prepare makes one attempt to prepare the volume.
func (p *preparation) prepare(ctx context.Context) error {
	if err := errors.Join(p.keepOldTrust(ctx), p.setAsideUnusableData()); err != nil {
		return err
	}
	pending, _ := setup.ReadFirstStart(p.configDir(), p.Node) // enroll replaces an unreadable file
	isJoining := pending.Joining && parseRecoveries(p.state)[pending.Cluster] == ""
	if !p.hasData() && !isJoining {
		if err := p.enroll(ctx); err != nil {
			return err
		}
	}
	if err := p.importKeys(); err != nil {
		return err
	}
	if err := p.writeConfig(p.configDir(), p.zone); err != nil {
		return err
	}
	return restrictFiles(p.configDir())
}

// hasData reports whether the volume holds a node's data.
func (p *preparation) hasData() bool {
	return slices.ContainsFunc([]string{"id", "log", "state"}, func(name string) bool { return exists(filepath.Join(p.file.DataDir, name)) })
}

// keepOldTrust records in the state that the volume's configuration is from version 1 of the chart and trusts
// oldTrustedNetwork, and warns about that. The hook cannot see this if the old release was uninstalled.
func (p *preparation) keepOldTrust(ctx context.Context) error {
	previous, _ := os.ReadFile(filepath.Join(p.configDir(), configFile)) // missing on a new volume
	isOld := p.hasData() && hasOldTrust(string(previous))
	if isOld || p.state[keyTrusted] != "" {
		p.warnOfOldTrust()
	}
	if _, decided := p.state[keyTrusted]; decided || !isOld || p.state == nil {
		return nil
	}
	return p.setState(ctx, map[string]string{keyTrusted: oldTrustedNetwork})
}

// setAsideUnusableData renames the data directory if the node was removed from the cluster, if a recovery has
// replaced that cluster, or if the node has never been a member and waits to bootstrap with other members than the
// release has now. During maintenance the data stays in place, because it may be needed for a recovery.
func (p *preparation) setAsideUnusableData() error {
	if inMaintenance(p.state) || !exists(filepath.Join(p.file.DataDir, "id")) {
		return nil
	}
	id, err := openIdentity(p.file)
	if err != nil {
		return nil // the node reports the error
	}
	first, _ := setup.ReadFirstStart(p.file.DataDir, p.Node) // missing after a restore
	restore, _ := id.RestoreState()
	isResized := p.mayBootstrap() && !id.Admitted() && restore == "" && first.Cluster != "" && !first.Joining &&
		!slices.Equal(slices.Sorted(maps.Keys(first.Incarnations)), slices.Sorted(slices.Values(p.podNames())))
	if id.Obsolete().Cause != identity.Removed && !isResized && !isSuperseded(p.file, p.state) {
		return nil
	}
	if files, _ := fallback.ListFiles(vfs.Default, p.file.DataDir); len(files) > 0 {
		p.logf("warning: the old data has mail in its fallback queue that the cluster lacks (messages: %d); run quorumta queue import on the directory named below", len(files))
	}
	return p.setAside(p.file.DataDir)
}

// setAside renames a directory, if it exists.
func (p *preparation) setAside(dir string) error {
	if !exists(dir) {
		return nil
	}
	to := dir + ".old-" + time.Now().UTC().Format("20060102T150405.000")
	p.logf("moving %s to %s, because it belongs to no current member", dir, to)
	return os.Rename(dir, to)
}

// importKeys takes from the Secret what may change during a node's life: the certificate for clients, and a CA key
// that the node lacks. It also copies the cluster credentials if the volume has none of its own.
func (p *preparation) importKeys() error {
	var names []string
	// Version 1 of the chart linked the certificate to the mounted Secret.
	if info, err := os.Lstat(filepath.Join(p.configDir(), p.Node+".pem")); err != nil || info.Mode()&fs.ModeSymlink != 0 {
		if !p.secret.hasPair(p.Node+".pem", p.Node+".key") {
			return fmt.Errorf("the volume has data but no certificate, and the Secret %s has no valid one; restore the Secret, or replace the volume", p.Node)
		}
		names = nodeFiles(p.Node)
	}
	if p.secret.hasPair(mailCertFile, mailKeyFile) {
		names = append(names, mailCertFile, mailKeyFile)
	} else if p.secret != nil {
		p.logf("warning: the Secret %s has no matching %s and %s; the node keeps its certificate", p.Node, mailCertFile, mailKeyFile)
	}
	ca, _ := os.ReadFile(filepath.Join(p.configDir(), caFile)) // a missing file matches no key
	if (fileContents{caFile: ca, caKeyFile: p.secret[caKeyFile]}).hasPair(caFile, caKeyFile) {
		names = append(names, caKeyFile)
	}
	if err := os.MkdirAll(p.configDir(), 0o700); err != nil {
		return err
	}
	return p.secret.write(p.configDir(), names...)
}

// restrictFiles makes the files in dir private to this user. The kubelet makes them group-writable when it applies
// fsGroup, and the pod's UID may have changed, in which case only a copy can have another mode.
func restrictFiles(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && int(stat.Uid) == os.Geteuid() {
			return os.Chmod(path, info.Mode().Perm()&0o700)
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return fileutil.ReplaceAtomically(path, text)
	})
}
