package initcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/node/setup"
)

// createOrUndo calls create, which writes and validates the named entries of dir. If that fails, it removes the
// entries that are new, so that the command can be repeated.
func createOrUndo(dir string, names []string, create func() error) error {
	var absent []string
	for _, name := range names {
		path := filepath.Join(dir, name)
		if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
			absent = append(absent, path)
		}
	}
	err := create()
	if err == nil || errors.Is(err, setup.ErrExists) {
		return err
	}
	for _, path := range absent {
		if removeErr := os.RemoveAll(path); removeErr != nil {
			return errors.Join(err, removeErr)
		}
	}
	return fmt.Errorf("%w; nothing was set up, so correct that and repeat the command", err)
}

// createCluster writes the files of a new cluster, and keeps them only if "quorumta check" accepts every node. Its
// findings go to w.
func (c *Command) createCluster(ctx context.Context, w io.Writer, p setup.Plan) error {
	names := []string{"ca.pem", "ca.key", "admin"}
	for _, n := range p.Nodes {
		names = append(names, n.Name)
	}
	return createOrUndo(p.Dir, names, func() error {
		if err := setup.Write(p); err != nil {
			return err
		}
		printed := map[string]bool{} // most findings apply to all nodes
		for _, n := range p.Nodes {
			var findings strings.Builder
			err := c.checkConfig(ctx, &findings, filepath.Join(p.Dir, n.Name, configFile), n.OwnHost)
			for line := range strings.Lines(findings.String()) {
				_, text, _ := strings.Cut(line, " ")
				if !printed[text] && !strings.Contains(line, ": not checked: ") {
					fmt.Fprint(w, line)
				}
				printed[text] = true
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// createLocalNode is like createCluster for this machine's node. If the node is about to be started, its ports must
// also be free.
func (c *Command) createLocalNode(ctx context.Context, w io.Writer, m setup.Machine) error {
	m.Certificate = c.coverFloatingAddresses(m.Certificate, nil)
	return createOrUndo(m.Dir, append(nodeFiles(m), "admin"), func() error {
		path, err := m.Write()
		if err != nil {
			return err
		}
		if err := chownNodeFiles(m); err != nil {
			return err
		}
		if err := c.checkConfig(ctx, w, path, false); err != nil {
			return err
		}
		if c.Force || !cli.HasSystemd() {
			return nil
		}
		return checkPortsAreFree(path)
	})
}

// checkConfig runs the validation of "quorumta check", and writes its findings to w.
func (c *Command) checkConfig(ctx context.Context, w io.Writer, path string, forOtherHost bool) error {
	if c.Check == nil || c.Check(ctx, path, forOtherHost, c.Force, w) {
		return nil
	}
	if len(c.Trust) > 0 && !c.OpenRelay {
		return errors.New("quorumta check rejects the generated configuration (if everybody may relay because a firewall keeps others out, add --open-relay)")
	}
	return errors.New("quorumta check rejects the generated configuration")
}

// warnIfRejected prints the findings of "quorumta check" if it fails. It is for a node whose files must be kept,
// because it has joined a cluster or holds mail. The defects of that cluster are no failure.
func (c *Command) warnIfRejected(ctx context.Context, w io.Writer, path string) {
	var findings strings.Builder
	if c.Check != nil && !c.Check(ctx, path, false, true, &findings) {
		fmt.Fprintf(w, "%swarning: quorumta check rejects the generated configuration\n", &findings)
	}
}

// checkHostIsLocal returns an error if --host gives a new node an IP address that this machine lacks. It skips the
// check with --force, and if the node is already set up.
func (c *Command) checkHostIsLocal() error {
	ip := net.ParseIP(c.Host)
	if ip == nil || c.Force || setup.RequireAbsent(filepath.Join(settingsDir, configFile)) != nil {
		return nil
	}
	if ip.IsUnspecified() || tryListen(net.JoinHostPort(c.Host, "0")) != nil {
		return cli.UsageError{Text: "--host " + c.Host + " is not an address of this machine; use the one at which other nodes reach it, or add --force"}
	}
	return nil
}

// checkPortsAreFree returns an error unless the node with the configuration at path can open its TCP ports.
func checkPortsAreFree(path string) error {
	f, err := config.Load(path, "")
	if err != nil {
		return err
	}
	addresses := []string{f.Cluster.Listen, f.Admin.Listen, f.Admin.Metrics, f.Web.Listen, f.TLS.ACME.HTTP}
	for _, l := range f.Listeners {
		addresses = append(addresses, l.Address)
	}
	for _, address := range addresses {
		if address == "" || filepath.IsAbs(address) {
			continue
		}
		if err := tryListen(address); err != nil {
			return fmt.Errorf("the node could not start: %w (ss -ltnp shows which program uses a port, and --force skips this test)", err)
		}
	}
	return nil
}

// tryListen opens and closes a TCP listener.
func tryListen(address string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return l.Close()
}
