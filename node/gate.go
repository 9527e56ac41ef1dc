package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/delivery/transport/owner"
	"quorumta/internal/admin/api"
	"quorumta/internal/config"
	"quorumta/node/internal/gate"
	"quorumta/node/rollout"
	"quorumta/node/rules"
)

// newGate returns the validation of the configuration at path. name overrides the node's name, or is "".
func (n *node) newGate(path, name string) *gate.Gate {
	return gate.New(gate.Options{Path: path, Node: name, Build: n.buildForGate, BeforeTrial: func(text []byte) ([]byte, error) {
		return rollout.BeforeTrial(path, text)
	}})
}

// selectConfiguration switches to the configured user, and sets the configuration with which the node starts.
func (n *node) selectConfiguration(path, name string) error {
	g := n.newGate(path, name)
	if err := switchToStartUser(g, path, name); err != nil {
		return err
	}
	s, err := g.Select()
	if errors.Is(err, gate.ErrTrial) {
		return fmt.Errorf("%s: %w. To start with the unconfirmed configuration, delete %s", path, err, path+rollout.FallbackSuffix)
	}
	if err != nil {
		return err
	}
	n.file = s.File
	n.pushes.gate = g
	n.pushes.selection = s
	return switchUser(s.File)
}

// switchToStartUser switches to the user of the file or, if that fails, of the last good settings. The files are
// validated afterward, with that user's permissions.
func switchToStartUser(g *gate.Gate, path, name string) error {
	f, err := Load(path, name)
	if confirmed, _ := rollout.LastGood(path); confirmed != nil { // Select reports an error
		f, err = config.LoadWith(confirmed, path, config.Options{Node: name, Stored: true})
	}
	var failure error
	if err == nil {
		if failure = switchUser(f); failure == nil {
			return nil
		}
	}
	if lastGood := g.LastGood(); lastGood != nil {
		if f, err := config.Decode(lastGood, path, config.Options{Node: name}); err == nil {
			return switchUser(f)
		}
	}
	return failure
}

// buildForGate implements gate.Options.Build.
func (n *node) buildForGate(text []byte, path string, o config.Options) (*config.File, gate.Findings, error) {
	f, err := config.LoadWith(text, path, o)
	if err == nil {
		err = rules.Check(f)
	}
	if err != nil {
		return nil, gate.Findings{}, err
	}
	starting := n.directories == nil
	var tables *rules.Directories
	if !starting {
		tables = n.directories.ForDryRun()
	}
	x := dryRun(f, tables)
	found := gate.Findings{Fatal: append(x.fatal, emptyCertificates(f)...), Deferred: x.deferred, Open: x.openListeners, NoMail: rules.NoMailReason(f)}
	if err := checkUserExists(f); err != nil {
		found.Fatal = append(found.Fatal, locateError(f, err)...)
	} else if starting { // a running node has given up the privileges that it does not need
		found.Fatal = slices.Concat(found.Fatal, checkUserPermitted(f), rules.CheckTransportUsers(f, permissionDeniedText))
	}
	if !starting {
		found.Revoked = n.pushes.RevokedUsers(f)
	}
	return f, found, nil
}

// emptyCertificates returns a fault for each empty file among the certificates and keys that a start needs.
func emptyCertificates(f *config.File) (faults config.Faults) {
	for _, n := range f.Needs() {
		if !slices.Contains([]string{"tls.cert", "tls.key", "cluster.tls.ca", "cluster.tls.cert", "cluster.tls.key"}, n.Key) && !strings.HasPrefix(n.Key, "certificates[") {
			continue
		}
		if info, err := os.Stat(n.Path); err == nil && info.Size() == 0 {
			faults = append(faults, locateError(f, f.ErrorAt(n.Key, "cannot load the certificate: "+n.Path+" is empty"))...)
		}
	}
	return faults
}

// checkUserExists returns an error if the machine lacks the account that the key "user" names.
func checkUserExists(f *config.File) error {
	if f.User == "" {
		return nil
	}
	if _, err := owner.Lookup(f.User); err != nil {
		return f.ErrorAt("user", err.Error())
	}
	return nil
}

// checkUserPermitted returns a fault if this process cannot become the user of f.
func checkUserPermitted(f *config.File) config.Faults {
	runAs, err := owner.Lookup(f.User)
	if f.User == "" || err != nil || runAs.Self() || runAs.Permitted() == nil {
		return nil
	}
	return locateError(f, f.ErrorAt("user", fmt.Sprintf("cannot switch to %s; start the node as root or as that user", runAs)))
}

// wireGate makes the node's tables and alias files pass the validation, and registers its metrics.
func (n *node) wireGate() (err error) {
	if n.pushes.selection == nil {
		n.pushes.gate = n.newGate(n.file.Path(), n.file.Node)
	} else {
		n.pushes.gate.Started(n.pushes.selection, n.log)
	}
	g := n.pushes.gate
	if n.directories, err = rules.NewDirectories(n.telemetry.Meter("lookup")); err != nil {
		return err
	}
	n.directories.Guard(g.Admit, g.RejectsTable)
	n.aliases = rules.AliasFiles(n.log)
	n.aliases.Admit = g.Admit
	meter := n.telemetry.Meter("config")
	_, err = meter.Int64ObservableGauge("quorumta_config_rejected",
		metric.WithDescription("1 while a file has an edit that was rejected and is not in effect. Lookup tables use quorumta_table_stale instead; by file"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			for _, x := range rejectedEdits(g.Status()) {
				if !slices.ContainsFunc(x.Tables, g.RejectsTable) {
					o.Observe(1, metric.WithAttributes(attribute.String("file", g.Name(x.Path))))
				}
			}
			return nil
		}))
	_, also := meter.Int64ObservableGauge("quorumta_config_start_blocked",
		metric.WithDescription("1 if the node would not start with its present files, keys and certificates"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			blocked := int64(0)
			if g.Status().StartError != nil {
				blocked = 1
			}
			o.Observe(blocked)
			return nil
		}))
	return errors.Join(err, also)
}

// maxRejectedEdits limits the rejected edits in the status and the metrics.
const maxRejectedEdits = 20

// rejectedEdits returns the first of the rejected edits.
func rejectedEdits(s gate.Status) []gate.Rejection {
	return s.Rejected[:min(len(s.Rejected), maxRejectedEdits)]
}

// watchFiles validates edited files and checks whether the node could start again, until ctx ends.
func (n *node) watchFiles(ctx context.Context) error {
	if n.pushes.selection != nil {
		n.pushes.gate.Watch(ctx, func(ctx context.Context) error { return n.reloadNow(ctx, gate.Polled, nil) })
	}
	return nil
}

// configurationStatus returns this node's configuration state for the cluster status.
func (n *node) configurationStatus() *api.Configuration {
	c := n.pushes.Own()
	g := n.pushes.gate
	s := g.Status()
	for _, x := range rejectedEdits(s) {
		c.Rejected = append(c.Rejected, api.RejectedEdit{File: g.Name(x.Path), Reason: firstError(x.Reason)})
	}
	if s.StartError != nil {
		c.StartError = firstError(s.StartError.Error())
	}
	c.StartUnchecked = s.Unchecked && n.pushes.selection != nil
	c.FailingHops, c.CheckingHops = n.hopCheck.Results()
	return c
}

// firstError returns the first line of a list of errors.
func firstError(text string) string {
	first, _, more := strings.Cut(text, "\n")
	if more {
		return first + " (and more errors)"
	}
	return first
}

// rolloutGate implements rollout.Gate.
type rolloutGate struct {
	*gate.Gate
	n *node
}

// Load implements rollout.Gate.
func (g rolloutGate) Load(ctx context.Context, text []byte) error {
	return g.n.reloadNow(ctx, gate.Pushed, text)
}
