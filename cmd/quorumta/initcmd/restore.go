package initcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/floatingcmd"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/fileutil"
	"quorumta/internal/runas"
	"quorumta/internal/version"
	"quorumta/node/recovery"
	"quorumta/node/rollout"
	"quorumta/node/setup"
)

// RestoreFlags holds the flags of "init" for a node that is restored from a backup.
type RestoreFlags struct {
	Restore           string `help:"Set up one node with the mail, settings and files in this backup. Other nodes then join it as usual." type:"existingfile" placeholder:"FILE"`
	EncryptionKeyFile string `help:"With --restore: file with the encryption keys that the backup needs. It is copied to the node's directory." type:"existingfile" placeholder:"FILE"`
}

const (
	// pendingFile is the configuration until the restore is complete. No node starts without the final name, and
	// repeating the command resumes the restore.
	pendingFile = configFile + ".restoring"
	// stagingDir receives the generated files.
	stagingDir = ".restoring"
	// keyFile is the copy of --encryption-key-file.
	keyFile = "encryption.keys"
)

// restoreRun is one run of "init --restore".
type restoreRun struct {
	*Command
	log io.Writer
	// saved is the node that made the backup. Its Text is "" if the backup lacks its settings.
	saved *store.Snapshot
	// routerIDs maps the floating addresses in the backup to their VRRP router IDs.
	routerIDs map[string]int
	machine   setup.Machine
	dir       nodeDirectory
}

// restore sets up one node from a backup and, without --dir, starts the service.
func (c *Command) restore(ctx context.Context, s cli.Streams) error {
	r := &restoreRun{Command: c, log: s.Err}
	err := r.readBackup(ctx)
	if err != nil {
		return err
	}
	if c.keepalived != nil {
		c.keepalived.AdoptRouterID(r.routerIDs)
	}
	if err := r.planMachine(); err != nil {
		return err
	}
	if err := os.MkdirAll(r.machine.Dir, 0o755); err != nil {
		return err
	}
	r.dir.Root, err = os.OpenRoot(r.machine.Dir)
	if err != nil {
		return err
	}
	defer func() { _ = r.dir.Close() }()
	repeated := r.dir.has(configFile)
	var done *recovery.Restored
	if repeated {
		done, err = r.verifyEarlierRestore()
	} else {
		done, err = r.install()
	}
	if err != nil {
		return err
	}
	omitted := maps.Clone(r.routerIDs)
	delete(omitted, c.FloatingAddress)
	if !repeated {
		floatingcmd.PrintRestoreAdvice(r.log, omitted, r.path(configFile))
	}
	changed, err := r.start(ctx, s, !repeated)
	if err != nil || !c.JSON {
		return err
	}
	return cli.PrintJSON(s.Out, struct {
		*recovery.Restored
		initResult
		FloatingAddresses map[string]int `json:"floating_addresses,omitempty"`
	}{done, initResult{Configs: []string{r.path(configFile)}, ChangeResult: cli.ResultIfChanged(changed)}, r.routerIDs})
}

// path returns the path of a file in the node's directory.
func (r *restoreRun) path(name string) string { return filepath.Join(r.machine.Dir, name) }

// inspect decodes a configuration in the node's directory. It needs neither its files nor the service's environment.
func (r *restoreRun) inspect(name string) (*config.File, error) {
	text, err := r.dir.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return config.DecodeLeniently(nil, text, r.path(name), "")
}

// planMachine chooses the node's names, address and directories. A standalone node keeps its names. A member of a
// cluster keeps them only on a machine with its host name, since another machine may take its place.
func (r *restoreRun) planMachine() (err error) {
	m := &r.machine
	m.Now = time.Now()
	m.Domain = r.Domain
	m.Hostname, err = r.localHostname()
	if err != nil {
		return err
	}
	name := cmp.Or(r.Name, "n1")
	if r.saved.Members == 1 || r.saved.Hostname == m.Hostname {
		name = cmp.Or(r.Name, r.saved.Node)
		m.Hostname = r.saved.Hostname
	}
	if !config.IsNodeName(name) {
		return cli.UsageError{Text: "--name may contain only letters, digits, - and _"}
	}
	host := r.Host
	switch {
	case host == "" && isLocalAddress(r.saved.Host):
		host = r.saved.Host
	case host == "" && r.saved.Host != "":
		return cli.UsageError{Text: "the backup was made on " + r.saved.Host + "; add --host with the address of this machine"}
	}
	host = cmp.Or(host, "127.0.0.1")
	if r.Dir == "" {
		m.Dir = settingsDir
		m.User = serviceAccount
		m.InstallDirs = setup.InstallDirs{State: setup.StateDir, Run: setup.RunDir}
		m.Nodes = setup.PlanMachineNode(host, r.Port)
	} else {
		m.Dir = filepath.Join(r.Dir, name)
		m.Nodes = setup.PlanNodesOnOneHost(1, host, r.Port)
	}
	m.Nodes[0].Name = name
	m.Nodes[0].Zone, err = singleNodeZone(r.Zone)
	if err != nil {
		return err
	}
	m.Certificate, err = r.mailCertificate(r.log, m.Hostname)
	return err
}

// isLocalAddress reports whether host is an IP address of this machine.
func isLocalAddress(host string) bool {
	addresses, _ := net.InterfaceAddrs() // without them, the user must name the address
	return slices.ContainsFunc(addresses, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(net.ParseIP(host))
	})
}

// verifyEarlierRestore succeeds if --ensure is set and the existing node was restored from the same backup.
func (r *restoreRun) verifyEarlierRestore() (*recovery.Restored, error) {
	if f, err := r.inspect(configFile); err == nil && r.Ensure {
		if done, err := recovery.EarlierRestore(f, r.Restore); err != nil || done != nil {
			return done, err
		}
	}
	return nil, fmt.Errorf("%s already exists; --restore sets up a new node, and quorumta cluster restore uses an existing configuration", r.path(configFile))
}

// install writes the node's directory and data, or finishes an interrupted attempt.
func (r *restoreRun) install() (*recovery.Restored, error) {
	for _, omitted := range r.saved.Omitted {
		fmt.Fprintln(r.log, "not in the backup:", omitted)
	}
	if err := r.prepareDirectory(); err != nil {
		return nil, err
	}
	f, err := r.inspect(pendingFile)
	if err != nil {
		return nil, err
	}
	done, err := recovery.EarlierRestore(f, r.Restore)
	if err == nil && done == nil {
		done, err = recovery.Restore(f, r.Restore, recovery.RestoreOptions{
			Version:  version.String(),
			Progress: func(step string) { fmt.Fprintln(r.log, step) },
			Check:    func(kept string) error { return r.installSettings(f, kept) },
		})
	}
	if err != nil {
		return nil, err
	}
	if err := r.commit(); err != nil {
		return nil, err
	}
	fmt.Fprintf(r.log, "restored the backup of %s; its %d queued messages wait for quorumta queue release --restored\n",
		done.BackupTime.Format(time.RFC3339), done.Messages)
	done.Credentials.Print(r.log)
	if r.saved.Members > 1 {
		fmt.Fprintf(r.log, "the cluster had %d nodes; add the others with quorumta cluster token and quorumta init --join %s%s\n",
			r.saved.Members, r.machine.Nodes[0].Address(), r.joinSuffix())
	}
	if f.Cluster.AcknowledgesAcrossZones() {
		fmt.Fprintln(r.log, "cluster.acknowledge is zones, so new mail is deferred until a node in another zone has joined")
	}
	return done, nil
}

// prepareDirectory generates the node's identity and pendingFile, unless an earlier attempt has restored data for them.
func (r *restoreRun) prepareDirectory() error {
	if f, err := r.inspect(pendingFile); err == nil {
		if recovery.CheckInterrupted(f.DataDir) != nil || setup.RequireAbsent(filepath.Join(f.DataDir, "id")) != nil {
			return nil
		}
	} else if err := errors.Join(setup.RequireAbsent(r.path("ca.key")), setup.RequireAbsent(r.path("admin"))); err != nil {
		return err
	}
	if err := r.dir.RemoveAll(stagingDir); err != nil {
		return err
	}
	defer func() { _ = r.dir.RemoveAll(stagingDir) }()
	generated, err := r.generateNode()
	if err != nil {
		return err
	}
	if err := r.writePending(filepath.Join(generated, configFile)); err != nil {
		return err
	}
	name := r.machine.Nodes[0].Name
	files := []string{"ca.pem", "ca.key", name + ".pem", name + ".key", setup.FirstStartFile}
	if r.machine.Certificate != nil || !r.dir.has("mx.key") {
		files = append(files, "mx.pem", "mx.key")
	}
	for _, file := range files {
		if err := r.dir.Rename(filepath.Join(generated, file), file); err != nil {
			return err
		}
	}
	return errors.Join(r.dir.RemoveAll("admin"), r.dir.Rename(filepath.Join(stagingDir, "admin"), "admin"))
}

// generateNode writes a new node below stagingDir, and returns its directory relative to the final one.
func (r *restoreRun) generateNode() (string, error) {
	m := r.machine
	m.Dir = r.path(stagingDir)
	m.Certificate = r.coverFloatingAddresses(m.Certificate, r.routerIDs)
	if r.Dir != "" {
		return filepath.Join(stagingDir, m.Nodes[0].Name), setup.Write(m.Plan)
	}
	_, err := m.Write()
	return stagingDir, err
}

// writePending combines the generated configuration with the saved one.
func (r *restoreRun) writePending(generated string) error {
	text, err := r.dir.ReadFile(generated)
	if err != nil {
		return err
	}
	target := store.TargetMachine{Generated: text, Hostname: r.machine.Hostname, Host: r.machine.Nodes[0].Host}
	if r.EncryptionKeyFile != "" {
		target.KeyFile = keyFile
		if err := r.copyKeys(); err != nil {
			return err
		}
	}
	saved := *r.saved
	saved.Text = cmp.Or(saved.Text, string(text))
	text, err = saved.AdaptToMachine(target)
	if err != nil {
		return err
	}
	return r.dir.write(pendingFile, text)
}

// copyKeys copies --encryption-key-file. It never replaces other keys.
func (r *restoreRun) copyKeys() error {
	keys, err := os.ReadFile(r.EncryptionKeyFile)
	if err != nil {
		return err
	}
	if old, err := r.dir.ReadFile(keyFile); err == nil && !bytes.Equal(old, keys) {
		return fmt.Errorf("%s has other keys than %s; move it aside", r.path(keyFile), r.EncryptionKeyFile)
	}
	return r.dir.write(keyFile, keys)
}

// installSettings installs the backup's configuration and files, and checks that no file is missing. kept holds the
// backup's items.
func (r *restoreRun) installSettings(f *config.File, kept string) error {
	items, contents, err := setup.DecodeItems(kept)
	if err != nil {
		return err
	}
	stored, err := rollout.InstallRestored(f, items, contents)
	switch {
	case err != nil: // returned below, after the cleanup
	case r.saved.Text == "" && !stored:
		err = errors.New("the backup contains no current configuration; set up a node with quorumta init --dir, copy your settings to it, and run quorumta cluster restore")
		return errors.Join(err, r.dir.RemoveAll("admin"), r.dir.Remove("ca.key"), r.dir.Remove(pendingFile))
	case r.saved.Text == "":
		fmt.Fprintln(r.log, "not in the backup: listeners, web, api and other node-specific settings; review them in", r.path(configFile))
	case !stored && f.PushedFiles != "":
		err = store.OpenWorkingCopy(f.Path(), store.NewFileSets(config.PushedFilesDir(f.Path()))).UnpackCurrent()
	}
	if err := errors.Join(err, r.dir.RemoveAll(pendingFile+store.PreviousSuffix)); err != nil {
		return err
	}
	if err := r.writeSavedFiles(); err != nil {
		return err
	}
	absent, err := r.absentFiles(pendingFile)
	if len(absent) > 0 && !r.IgnoreMissingFiles {
		return fmt.Errorf("the node needs files that are not in the backup: %s; install them and run the command again, or use --ignore-missing-files", strings.Join(absent, ", "))
	}
	return err
}

// writeSavedFiles writes the snapshot's files.
func (r *restoreRun) writeSavedFiles() error {
	for _, name := range r.saved.Dirs {
		if err := r.dir.MkdirAll(name, 0o755); err != nil {
			return err
		}
	}
	for name, content := range r.saved.Files {
		if r.machine.Certificate != nil && (name == "mx.pem" || name == "mx.key") {
			continue
		}
		if err := r.dir.write(name, content); err != nil {
			return err
		}
	}
	return nil
}

// absentFiles returns the files that the named configuration needs and this machine lacks.
func (r *restoreRun) absentFiles(name string) ([]string, error) {
	f, err := r.inspect(name)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(rollout.AbsentFiles(f), config.HasUnsetVariable), nil
}

// commit gives the files to the service's user, and the configuration its final name.
func (r *restoreRun) commit() error {
	if r.Dir == "" {
		user, err := runas.LookupUser(serviceAccount)
		if err != nil {
			return err
		}
		entries, err := os.ReadDir(r.machine.Dir)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if e.Name() == "admin" || strings.HasPrefix(e.Name(), "client.") {
				continue
			}
			if err := user.ChownEntries(r.machine.Dir, e.Name()); err != nil {
				return fmt.Errorf("cannot make user %s the owner of %s: %w", serviceAccount, e.Name(), err)
			}
		}
	}
	if err := r.dir.Chmod(pendingFile, r.saved.Mode.Perm()|0o600); err != nil {
		return err
	}
	return errors.Join(r.dir.Rename(pendingFile, configFile), fileutil.SyncDir(r.machine.Dir))
}

// start enables the service, and starts it unless something is still missing.
func (r *restoreRun) start(ctx context.Context, s cli.Streams, written bool) (changed bool, err error) {
	path := r.path(configFile)
	missing, err := r.absentFiles(configFile)
	if err != nil {
		return written, err
	}
	if text, _ := r.dir.ReadFile(configFile); bytes.Contains(text, []byte(store.RedactedSecret)) { // absentFiles has read it
		missing = append(missing, "the secrets that "+path+" marks with "+store.RedactedSecret)
	}
	warnOfGeneratedCertificate(r.log, path)
	if written && len(missing) == 0 {
		r.warnIfRejected(ctx, r.log, path)
	}
	switch {
	case len(missing) > 0:
		if r.Dir == "" && cli.HasSystemd() {
			err = exec.CommandContext(ctx, "systemctl", "enable", "quorumta.service").Run()
		}
		return written, errors.Join(fmt.Errorf("the mail is restored, but before you start the node you must supply %s", strings.Join(missing, ", ")), err)
	case r.Dir == "":
		changed, err = r.startServices(ctx, s, path, written)
		if err == nil {
			_, err = r.certifyJoinedNode(ctx, r.log, path)
		}
		return changed, err
	case r.JSON:
		return written, nil
	case written:
		_, err = fmt.Fprintln(s.Out, "quorumta serve --config", path)
	default:
		_, err = fmt.Fprintln(s.Out, cli.UnchangedPrefix, path, "has already been restored from this backup")
	}
	return written, err
}
