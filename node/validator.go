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

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/internal/memo"
	"quorumta/internal/runas"
	"quorumta/node/reload"
	"quorumta/node/rollout"
	"quorumta/node/setup"
	"quorumta/toolchain/compile"
)

// newValidator returns the validation of the configuration at path. name overrides the node's name, or is "".
func newValidator(path, name string, store *memo.Store, examine func(*config.File) reload.Findings) *reload.Validator {
	load := func(text []byte, path string, o config.Options) (*config.File, error) {
		o.Memo = store
		return config.LoadText(text, path, o)
	}
	build := func(text []byte, path string, o config.Options) (*config.File, reload.Findings, error) {
		o.Memo = store
		f, err := loadText(text, path, o)
		if err != nil {
			return nil, reload.Findings{}, err
		}
		return f, examine(f), nil
	}
	return reload.NewValidator(reload.Options{
		Path: path, Node: name, Build: build, Compare: changeFindings, Examples: failedExamples,
		Load: load, Memo: store, BeforeTrial: func(text []byte) ([]byte, error) {
			return rollout.LastConfirmedIfOnTrial(path, text)
		},
	})
}

// selectConfiguration switches to the configured user, and sets the configuration with which the node starts.
func (n *node) selectConfiguration(ctx context.Context, path, name string) error {
	g := newValidator(path, name, &n.memo, n.inspectConfig)
	if err := prepareStart(ctx, g, path, name, &n.memo); err != nil {
		return err
	}
	s, err := g.Select()
	if errors.Is(err, reload.ErrTrial) {
		return fmt.Errorf("%s: %w. To start with the unconfirmed configuration, delete %s", path, err, path+rollout.FallbackSuffix)
	}
	if err != nil {
		return err
	}
	n.startConfig = s.File
	n.pushes.validator = g
	n.pushes.selection = s
	return switchUser(s.File)
}

// prepareStart switches to the user of the configuration that the node will probably run, and fetches its pushed files.
// The files are validated afterward, with that user's permissions.
func prepareStart(ctx context.Context, g *reload.Validator, path, name string, store *memo.Store) error {
	f := g.Preselect(func(source reload.StartSource, text []byte) (*config.File, error) {
		o := config.Options{Node: name, ReadFromStore: source == reload.SourceLastConfirmed, IgnoreEdits: true, Memo: store}
		f, err := config.Decode(text, path, o)
		if err == nil && source == reload.SourceFile && !setup.LacksPushedFiles(f) {
			f, err = loadText(text, path, o)
		}
		if err != nil {
			return nil, err
		}
		if configErrs := checkUserPermitted(f); len(configErrs) > 0 {
			return nil, configErrs
		}
		return f, checkUserExists(f)
	})
	if f == nil {
		return nil // Select reports why
	}
	err := switchUser(f)
	if !setup.LacksPushedFiles(f) {
		return nil // the switch is repeated after Select, which may choose other settings
	}
	if err != nil {
		return err
	}
	if err := setup.FetchPushedFiles(ctx, f); err != nil {
		return fmt.Errorf("%w. The node cannot start without the files that %s names in %s: start another full node, or, if the cluster has dropped that configuration, copy the cluster-wide settings from another node's file", err, config.PushedFilesKey, path)
	}
	return nil
}

// inspectOnHost returns what any process on the node's host can find out about f. tables is as for dryRun.
func inspectOnHost(f *config.File, tables *compile.TableCache) reload.Findings {
	x := dryRun(f, tables)
	x.checkHostFiles(f)
	found := reload.Findings{
		Fatal: append(x.fatalErrors, emptyCertificates(f)...), Deferred: x.deferredErrors, OpenRelays: x.openRelays, NoMailReason: compile.NoMailReason(f),
	}
	found.Defects = func() []strict.Finding {
		defects, _ := x.lint(f)
		return defects
	}
	if err := checkUserExists(f); err != nil {
		found.Fatal = append(found.Fatal, locateError(f, err)...)
	}
	return found
}

// inspectConfig is like inspectOnHost, and adds what only a starting or a running node knows.
func (n *node) inspectConfig(f *config.File) reload.Findings {
	if n.tables != nil { // a running node has given up the privileges that it does not need
		found := inspectOnHost(f, n.tables.ForDryRun())
		found.RevokedUsers = n.pushes.RevokedUsers(f)
		return found
	}
	found := inspectOnHost(f, nil)
	if checkUserExists(f) == nil {
		found.Fatal = slices.Concat(found.Fatal, checkUserPermitted(f), compile.CheckTransportUsers(f, permissionDeniedText))
	}
	if len(found.OpenRelays) > 0 && setup.WillCreateCluster(f) {
		for i, l := range f.Listeners {
			if warning := found.OpenRelays[l.Name]; warning != "" {
				text := strings.TrimPrefix(warning, f.Path()+": ")
				found.Fatal = append(found.Fatal, locateError(f, f.ErrorAt(fmt.Sprintf("listeners[%d]", i), text))...)
			}
		}
	}
	return found
}

// emptyCertificates returns an error for each empty file among the certificates and keys that a start needs.
func emptyCertificates(f *config.File) (configErrs strict.ConfigErrors) {
	for _, n := range f.FileRefs() {
		if !slices.Contains([]string{"tls.cert", "tls.key", "cluster.tls.ca", "cluster.tls.cert", "cluster.tls.key"}, n.Key) &&
			!strings.HasPrefix(n.Key, "certificates[") {
			continue
		}
		if info, err := os.Stat(n.Path); err == nil && info.Size() == 0 {
			configErrs = append(configErrs, locateError(f, f.ErrorAt(n.Key, "cannot load the certificate: "+n.Path+" is empty"))...)
		}
	}
	return configErrs
}

// checkUserExists returns an error if the machine lacks the account that the key "user" names.
func checkUserExists(f *config.File) error {
	if f.User == "" {
		return nil
	}
	if _, err := runas.LookupUser(f.User); err != nil {
		return f.ErrorAt("user", err.Error())
	}
	return nil
}

// checkUserPermitted returns an error if this process cannot become the user of f.
func checkUserPermitted(f *config.File) strict.ConfigErrors {
	runAs, err := runas.LookupUser(f.User)
	if f.User == "" || err != nil || runAs.IsCurrent() || runAs.CheckPermitted() == nil {
		return nil
	}
	return locateError(f, f.ErrorAt("user", fmt.Sprintf("cannot switch to %s; start the node as root or as that user", runAs)))
}

// wireValidator makes the node's tables and alias files pass the validation, and registers its metrics.
func (n *node) wireValidator() (err error) {
	if n.pushes.selection == nil {
		n.pushes.validator = newValidator(n.startConfig.Path(), n.startConfig.Node, &n.memo, n.inspectConfig)
	} else {
		n.pushes.validator.RecordStart(n.pushes.selection, n.log)
	}
	g := n.pushes.validator
	g.SetVersionTest(func() bool { return rollout.LacksVersion(n.cluster.Map()) })
	n.tables, err = compile.NewTableCache(n.telemetry.Meter("lookup"))
	if err != nil {
		return err
	}
	n.tables.SetValidator(g.Admit, g.RejectsTable)
	n.aliases = compile.NewAliasFileCache(n.log, &n.memo)
	n.aliases.Admit = g.Admit
	meter := n.telemetry.Meter("config")
	_, err = meter.Int64ObservableGauge("quorumta_config_rejected",
		metric.WithDescription("1 while a file has an edit that was rejected and is not in effect. Lookup tables use quorumta_table_stale instead; by file"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			for _, x := range rejectedEdits(g.Status()) {
				if !slices.ContainsFunc(x.Tables, g.RejectsTable) {
					o.Observe(1, metric.WithAttributes(attribute.String("file", g.RelativeName(x.Path))))
				}
			}
			return nil
		}))
	_, secondErr := meter.Int64ObservableGauge("quorumta_config_start_blocked",
		metric.WithDescription("1 if the node would not start with its present files, keys and certificates"),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			blocked := int64(0)
			if g.Status().StartError != nil {
				blocked = 1
			}
			o.Observe(blocked)
			return nil
		}))
	return errors.Join(err, secondErr)
}

// maxRejectedEdits limits the rejected edits in the status and the metrics.
const maxRejectedEdits = 20

// rejectedEdits returns the first of the rejected edits.
func rejectedEdits(s reload.Status) []reload.Rejection {
	all := slices.DeleteFunc(s.Rejected, func(x reload.Rejection) bool { return x.AwaitsApply })
	return all[:min(len(all), maxRejectedEdits)]
}

// watchFiles validates edited files and checks whether the node could start again, until ctx ends.
func (n *node) watchFiles(ctx context.Context) error {
	if n.pushes.selection != nil {
		n.pushes.validator.Watch(ctx, func(ctx context.Context) error { return n.reloadNow(ctx, reload.TriggerPoll, nil) })
	}
	return nil
}

// configurationStatus returns this node's configuration state for the cluster status.
func (n *node) configurationStatus() *api.Configuration {
	c := n.pushes.LocalStatus()
	g := n.pushes.validator
	c.Unapplied = n.edits.withWaitingEdits(c.Unapplied)
	s := g.Status()
	for _, x := range rejectedEdits(s) {
		c.Rejected = append(c.Rejected, api.RejectedEdit{File: g.RelativeName(x.Path), Reason: firstError(x.Reason)})
	}
	if s.StartError != nil {
		c.StartError = firstError(s.StartError.Error())
	}
	listDefects(c, g)
	c.StartUnchecked = s.Unchecked && n.pushes.selection != nil
	c.FailingHops, c.CheckingHops = n.hopCheck.Results()
	c.HopAlterations = n.hopCheck.Alterations()
	c.Preview = n.previews.summaryProgress.Load()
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

// rolloutValidator implements rollout.Validator.
type rolloutValidator struct {
	*reload.Validator
	n *node
}

// Load implements rollout.Validator.
func (g rolloutValidator) Load(ctx context.Context, text []byte) error {
	return g.n.reloadNow(ctx, reload.TriggerPush, text)
}
