package initcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/runas"
	"quorumta/mail"
	"quorumta/migrate"
	"quorumta/node/setup"
)

// The user account and paths of a machine on which the package is installed.
const (
	serviceAccount = "quorumta"
	settingsDir    = "/etc/quorumta"
	aliasesFile    = "/etc/aliases"
	// failedStartFile exists if init has set up the node but could not start it or keepalived. The next init then resumes.
	failedStartFile = "/run/quorumta.init-failed"
)

// isPackageInstalled reports whether the package's user account exists.
func isPackageInstalled() bool {
	_, err := user.Lookup(serviceAccount)
	return err == nil
}

// systemAliasesPath returns the path of the system's alias file, or "" if there is none.
func systemAliasesPath() string {
	if _, err := os.Stat(aliasesFile); err != nil {
		return ""
	}
	return aliasesFile
}

// setUpLocalNode writes the node's files to /etc/quorumta and starts the node if the machine runs systemd. It
// requires root and the installed package.
func (c *Command) setUpLocalNode(ctx context.Context, s cli.Streams) error {
	if len(c.Node) > 0 {
		return cli.UsageError{Text: "--node requires --dir, the output directory for the nodes' files"}
	}
	if !isPackageInstalled() {
		return cli.UsageError{Text: "--dir is required because the package is not installed: this machine has no user named " + serviceAccount}
	}
	if os.Geteuid() != 0 {
		return cli.UsageError{Text: "only root can set up a node in /etc/quorumta; use sudo, or use --dir to write the files elsewhere"}
	}
	if err := c.checkHostIsLocal(); err != nil {
		return err
	}
	// If failedStartFile exists, an earlier run has set up the node but could not start it.
	resumed := setup.RequireAbsent(failedStartFile) != nil
	c.Ensure = c.Ensure || resumed
	if err := c.prepareFloatingAddress(ctx); err != nil {
		return err
	}
	if c.Restore != "" {
		return c.restore(ctx, s)
	}
	if c.Join != "" || c.Token != "" {
		return c.join(ctx, s)
	}
	plan, err := c.planLocalNode(ctx, s)
	if err != nil {
		return err
	}
	config := filepath.Join(plan.Dir, configFile)
	err = c.createLocalNode(ctx, s.Err, plan)
	written := err == nil
	if c.Ensure && errors.Is(err, setup.ErrExists) {
		_, err = plan.Verify()
	}
	if err != nil {
		return err
	}
	if !written && setup.RequireAbsent(filepath.Join(plan.Dir, setup.FirstStartFile)) != nil { // the earlier run may have been interrupted
		if err := chownNodeFiles(plan); err != nil {
			return fmt.Errorf("cannot make user %s the owner of the generated files: %w", serviceAccount, err)
		}
	}
	records, err := dkimRecords(plan.Plan, written)
	if err != nil {
		return err
	}
	changed, err := c.startServices(ctx, s, config, written)
	switch {
	case err != nil:
		return err
	case c.JSON:
		return cli.PrintJSON(s.Out, initResult{[]string{config}, records, cli.ResultIfChanged(changed)})
	case written || resumed:
		c.printNextSteps(s.Err, s.Out, records)
	}
	return nil
}

// startService enables and starts quorumta.service. Without systemd, it prints how to start the node instead.
// written says whether config is new. The result says whether that or the service has changed.
func (c *Command) startService(ctx context.Context, s cli.Streams, config string, written bool) (changed bool, err error) {
	systemctl := func(args ...string) *exec.Cmd { return exec.CommandContext(ctx, "systemctl", args...) }
	const unit = "quorumta.service"
	_ = os.Remove(failedStartFile) // it usually does not exist
	if !written && (!cli.HasSystemd() || (systemctl("is-enabled", unit).Run() == nil && systemctl("is-active", unit).Run() == nil)) {
		_, err = fmt.Fprintln(s.Out, cli.UnchangedPrefix, config, "is already set up")
		return false, err
	}
	done := "kept " + config
	if written {
		done = "wrote " + config
	}
	if !cli.HasSystemd() {
		_, err = fmt.Fprintf(s.Out, "%s; start the node with quorumta serve\n", done)
		return true, err
	}
	if out, err := systemctl("enable", "--now", unit).CombinedOutput(); err != nil {
		if !written { // new files have just been checked
			c.warnIfRejected(ctx, s.Err, config)
		}
		err = fmt.Errorf("%s, but the node failed to start: %w: %s; see journalctl -u quorumta, correct the cause and repeat the command",
			done, err, mail.Printable(strings.TrimSpace(string(out))))
		return true, errors.Join(err, os.WriteFile(failedStartFile, nil, 0o600))
	}
	// The node now forwards the mail spooled on this host. Restart the client service so that it notices that
	// it is not needed.
	_ = systemctl("try-restart", "quorumta-client.service").Run()
	_, err = fmt.Fprintf(s.Out, "%s and started the node; check it with quorumta cluster status\n", done)
	return true, err
}

// joinLocalNode asks the cluster to admit this machine's node, moves the generated files to /etc/quorumta and
// makes the service account their owner.
func joinLocalNode(ctx context.Context, n setup.JoinOptions) (*setup.Admission, error) {
	for _, path := range []string{filepath.Join(settingsDir, "quorumta.yaml"), filepath.Join(setup.StateDir, "data")} {
		if err := setup.RequireAbsent(path); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(settingsDir, 0o755); err != nil { // without the package, nothing has created it
		return nil, err
	}
	dir, err := os.MkdirTemp(settingsDir, "joins")
	if err != nil {
		return nil, err
	}
	n.Dir = dir
	n.FilesDir = settingsDir
	n.InstallDirs = setup.InstallDirs{State: setup.StateDir, Run: setup.RunDir}
	if name, err := migrate.FullHostname(); err == nil && value.IsHostName(name) &&
		!strings.HasPrefix(name, "localhost") && (n.Name == "" || strings.Contains(name, ".")) {
		n.Hostname = name
	}
	a, err := n.Join(ctx)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	user, err := runas.LookupUser(serviceAccount)
	if err != nil {
		return nil, err
	}
	generatedDir := filepath.Dir(a.Config)
	files, err := os.ReadDir(generatedDir)
	if err != nil {
		return nil, err
	}
	if err := os.RemoveAll(config.PushedFilesDir(filepath.Join(settingsDir, "quorumta.yaml"))); err != nil { // left by an earlier node
		return nil, err
	}
	var names []string
	for _, f := range files {
		names = append(names, f.Name())
		if err := moveEntry(generatedDir, settingsDir, f); err != nil {
			return nil, fmt.Errorf("%s has joined the cluster, but its files could not be moved from %s to /etc/quorumta: %w", a.Node, generatedDir, err)
		}
	}
	a.Config = filepath.Join(settingsDir, "quorumta.yaml")
	return a, errors.Join(os.RemoveAll(dir), user.Chown(settingsDir), user.ChownEntries(settingsDir, names...))
}

// moveEntry moves an entry of the directory from to the directory to. A directory is merged with one that exists there.
func moveEntry(from, to string, entry os.DirEntry) error {
	from = filepath.Join(from, entry.Name())
	to = filepath.Join(to, entry.Name())
	if !entry.IsDir() || setup.RequireAbsent(to) == nil {
		return os.Rename(from, to)
	}
	children, err := os.ReadDir(from)
	for _, child := range children {
		err = errors.Join(err, moveEntry(from, to, child))
	}
	return err
}

// chownNodeFiles makes the service account the owner of the node's generated files. The administrator's
// certificate remains owned by root.
func chownNodeFiles(m setup.Machine) error {
	user, err := runas.LookupUser(m.User)
	if err != nil {
		return err
	}
	if err := user.Chown(m.Dir); err != nil {
		return err
	}
	return user.ChownEntries(m.Dir, nodeFiles(m)...)
}

// nodeFiles returns the entries of m.Dir that init generates for the node.
func nodeFiles(m setup.Machine) []string {
	n := m.Nodes[0].Name
	files := []string{"quorumta.yaml", setup.FirstStartFile, setup.SharedAliasesFile, "ca.pem", "ca.key", n + ".pem", n + ".key", "mx.pem", "mx.key"}
	for name := range m.SecretFiles() {
		top, _, _ := strings.Cut(name, "/")
		files = append(files, top)
	}
	return files
}

// localHostname returns this machine's fully qualified name. A short name gets --domain if that is given, and otherwise
// the domain in /etc/hosts or DNS.
func (c *Command) localHostname() (string, error) {
	name, err := os.Hostname()
	if err != nil || strings.Contains(name, ".") {
		return name, err
	}
	name += "." + c.Domain
	if c.Domain != "localdomain" {
		return name, nil
	}
	if f, err := config.Load(filepath.Join(settingsDir, configFile), ""); err == nil && f.Hostname == name {
		return name, nil // --ensure accepts the name that earlier versions chose
	}
	if fqdn, err := migrate.FullHostname(); err == nil && strings.Contains(fqdn, ".") {
		return fqdn, nil
	}
	return name, nil
}

// planLocalNode returns the setup plan for this machine, built from the flags, the host name and the system's
// alias file.
func (c *Command) planLocalNode(ctx context.Context, s cli.Streams) (m setup.Machine, err error) {
	m = setup.Machine{User: serviceAccount, State: setup.StateDir, Run: setup.RunDir}
	m.Hostname, err = c.localHostname()
	if err != nil {
		return m, err
	}
	nodes := setup.PlanMachineNode(cmp.Or(c.Host, "127.0.0.1"), c.Port)
	nodes[0].Zone, err = singleNodeZone(c.Zone)
	if err != nil {
		return m, err
	}
	if err := c.checkPublicHostnames(m.Hostnames()); err != nil {
		return m, err
	}
	m.Plan, err = c.buildPlan(ctx, s)
	if err != nil {
		return m, err
	}
	m.Dir = settingsDir
	m.Nodes = nodes
	m.Aliases = systemAliasesPath()
	m.Certificate, err = c.mailCertificate(s.Err, m.Hostname)
	return m, err
}
