package initcmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"quorumta/cmd/quorumta/cli"
	"quorumta/cmd/quorumta/floatingcmd"
	"quorumta/internal/keepalived"
	"quorumta/node/setup"
)

// checkFloatingFlags returns an error if --floating-address or --router-id contradicts another flag.
func (c *Command) checkFloatingFlags() error {
	text := ""
	switch {
	case c.FloatingAddress == "" && c.RouterID != nil:
		text = "--router-id requires --floating-address"
	case c.FloatingAddress == "":
		return nil
	case c.Dir != "":
		text = "--floating-address sets up this machine, so it cannot be combined with --dir; once the nodes run, use quorumta cluster floating-address on each"
	case c.Witness:
		text = "--floating-address cannot be combined with --witness, because a witness accepts no mail"
	case c.Host == c.FloatingAddress:
		text = "--host is this node's fixed address; choose an unused address as the floating address"
	case c.Join+c.Restore == "" && !c.isJoinable():
		text = "--floating-address requires --join, or --host with this machine's fixed address; on a running node, use quorumta cluster floating-address " + c.FloatingAddress
	default:
		return nil
	}
	return cli.UsageError{Text: text}
}

// isJoinable reports whether --host names an address that other machines can reach.
func (c *Command) isJoinable() bool {
	return c.Host != "" && c.Host != "localhost" && !net.ParseIP(c.Host).IsLoopback()
}

// prepareFloatingAddress checks --floating-address before anything is changed.
func (c *Command) prepareFloatingAddress(ctx context.Context) (err error) {
	if c.FloatingAddress == "" {
		return nil
	}
	path := filepath.Join(settingsDir, configFile)
	exists := setup.RequireAbsent(path) != nil
	if exists && !c.Ensure {
		return fmt.Errorf("%s already exists; add --ensure to repeat the command, or run quorumta cluster floating-address %s", path, c.FloatingAddress)
	}
	c.keepalived, err = floatingcmd.Prepare(ctx, floatingcmd.Request{Address: c.FloatingAddress, RouterID: c.RouterID, Force: c.Force, Joining: c.Join != ""})
	if err != nil {
		return err
	}
	if exists {
		if err := c.keepalived.LoadNode(ctx, path); err != nil {
			return err
		}
	}
	return c.keepalived.CheckUnused(ctx)
}

// startServices starts the node as startService does, and then sets up any floating address. If the latter fails, it
// creates failedStartFile, so that the next init resumes.
func (c *Command) startServices(ctx context.Context, s cli.Streams, config string, written bool) (changed bool, err error) {
	if c.JSON {
		s.Out = s.Err
	}
	changed, err = c.startService(ctx, s, config, written)
	if err != nil || c.keepalived == nil {
		return changed, err
	}
	installed := false
	err = c.keepalived.LoadNode(ctx, config)
	if err == nil {
		installed, err = c.keepalived.Install(ctx, s)
	}
	if err != nil {
		err = fmt.Errorf("the node is set up, but its floating address is not: %w", err)
		return changed, errors.Join(err, os.WriteFile(failedStartFile, nil, 0o600))
	}
	return changed || installed, nil
}

// joinSuffix returns what other machines must add to their join command for the floating address of this node.
func (c *Command) joinSuffix() string {
	switch {
	case c.keepalived != nil:
		return c.keepalived.JoinSuffix()
	case c.Dir != "":
		return ""
	}
	return keepalived.InstalledJoinSuffix()
}
