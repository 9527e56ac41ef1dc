package kubecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/node/pki"
	"quorumta/node/rollout"
)

// Checker validates a configuration as "quorumta check" does, and writes its warnings and errors to w.
type Checker func(ctx context.Context, q CheckRequest, w io.Writer) (ok bool)

// CheckRequest selects what a Checker validates.
type CheckRequest struct {
	// Path is the configuration file. Baseline is one whose defects are not new, or "".
	Path, Baseline string
	// NoSecrets lets the mounted Secrets be missing, as they are during an installation that also creates them.
	NoSecrets bool
	// AllowDefects reports new defects without failing.
	AllowDefects bool
}

type checkCmd struct {
	Release     release       `embed:""`
	SkipConfig  bool          `help:"Do not validate the configuration."`
	SkipDefects bool          `help:"Accept a configuration that adds a defect."`
	Revision    int           `env:"QUORUMTA_REVISION" help:"Helm revision that is being installed. A rollback may bring defects back."`
	SkipHealth  bool          `help:"Accept a cluster in which some pods are not ready."`
	Maintenance bool          `help:"Stop all nodes, and hold their pods in the init container."`
	Wait        time.Duration `default:"30s" help:"Maximum time to wait for all pods to be ready."`
	Mounts      []string      `default:"/secrets/*,/files/*,/tls" help:"Patterns of the directories at which Secrets and ConfigMaps are mounted."`
}

// installation is what exists of a release before the hook changes anything.
type installation struct {
	// state is nil before the first run of the hook.
	state *configMap
	// statefulSet is nil before the first installation.
	statefulSet *statefulSet
	pods        []kubePod
	// oldFirst is the value of QUORUMTA_FIRST if the statefulSet is from version 1 of the chart, and otherwise "".
	oldFirst string
}

// isServing reports whether any pod is ready.
func (in installation) isServing() bool { return slices.ContainsFunc(in.pods, kubePod.IsReady) }

// isBootstrapped reports whether the cluster is known to have existed.
func (in installation) isBootstrapped() bool {
	return in.isServing() || in.oldFirst == "no" || (in.state != nil && in.state.Data[keyBootstrap] != bootstrapAllowed)
}

// Run fails if the release is unsafe to apply, and otherwise creates the objects that its pods need.
func (c *checkCmd) Run(ctx context.Context, s cli.Streams, check Checker) error {
	r := &c.Release
	if err := r.connect(s.Err); err != nil {
		return err
	}
	in, err := r.readInstallation(ctx)
	if err != nil {
		return err
	}
	f, err := r.inspect(r.configDir())
	if err == nil && !c.SkipConfig {
		err = c.validate(ctx, check, f, in)
		if in.isServing() {
			err = errors.Join(checkMounts(c.Mounts), err, checkFiles(f))
		}
	}
	if err != nil {
		return fmt.Errorf("no pod was changed, because the configuration is invalid: %w", err)
	}
	waitCtx, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	err = r.retry(waitCtx, func() (err error) {
		in, err = r.readInstallation(ctx)
		if err == nil {
			err = r.checkSize(in)
		}
		if err == nil && !c.SkipHealth && !c.Maintenance {
			err = r.checkHealth(in)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("no pod was changed, because %w", err)
	}
	return c.createMissing(ctx, in, f)
}

// readInstallation reads the installation.
func (r *release) readInstallation(ctx context.Context) (in installation, err error) {
	in.state, err = findObject[configMap](ctx, r.api, r.stateName())
	if err != nil {
		return in, err
	}
	in.statefulSet, err = findObject[statefulSet](ctx, r.api, r.Name)
	if err != nil {
		return in, err
	}
	if in.statefulSet != nil {
		in.oldFirst = in.statefulSet.Env("QUORUMTA_FIRST")
	}
	in.pods, err = r.pods(ctx)
	return in, err
}

// validate runs "quorumta check", which fails for the defects that the installed configuration lacks. A cluster that
// is reinstalled on its volumes has no such configuration, and keeps its defects.
func (c *checkCmd) validate(ctx context.Context, check Checker, f *config.File, in installation) (err error) {
	r := &c.Release
	reinstalled := in.statefulSet == nil && (in.isBootstrapped() || r.Founded)
	q := CheckRequest{NoSecrets: !in.isServing(), AllowDefects: c.SkipDefects || reinstalled || c.isRollback(in)}
	if in.statefulSet != nil {
		q.Baseline, err = r.writeBaseline(ctx, in, filepath.Join(r.Volume, "installed"))
		if err != nil {
			return err
		}
	}
	return r.validateConfig(ctx, check, f, q)
}

// writeTemporaryNode writes the configuration f to the volume, with keys that serve only for validation.
func (r *release) writeTemporaryNode(f *config.File) error {
	ca, err := pki.NewAuthority(time.Now())
	if err != nil {
		return err
	}
	k, err := generateKeys(ca, "", r.Node, f)
	if err != nil {
		return err
	}
	zone := ""
	if r.ZoneLabel != "" {
		zone = "unknown"
	}
	return errors.Join(os.MkdirAll(r.configDir(), 0o700), k.write(r.configDir(), nodeFiles(r.Node)...), r.writeConfig(r.configDir(), zone))
}

// validateConfig runs "quorumta check" with temporary keys. It sets q.Path.
func (r *release) validateConfig(ctx context.Context, check Checker, f *config.File, q CheckRequest) error {
	if err := r.writeTemporaryNode(f); err != nil {
		return err
	}
	q.Path = filepath.Join(r.configDir(), configFile)
	var report strings.Builder
	if !check(ctx, q, &report) {
		if err := r.configTextErrors(); err != nil {
			return fmt.Errorf("\n%w", err)
		}
		return errors.New("\n" + strings.TrimSpace(report.String()))
	}
	_, err := io.WriteString(r.log, report.String())
	return err
}

// checkMounts fails if a Secret or ConfigMap is missing. The hook mounts it as an empty directory, but a node's pod
// would not start.
func checkMounts(patterns []string) (err error) {
	for _, pattern := range patterns {
		dirs, _ := filepath.Glob(pattern) // the patterns are valid
		for _, dir := range dirs {
			entries, readErr := os.ReadDir(dir)
			isKey := func(e os.DirEntry) bool { return !strings.HasPrefix(e.Name(), "..") } // the others are the kubelet's
			if readErr == nil && !slices.ContainsFunc(entries, isKey) {
				readErr = fmt.Errorf("the Secret or ConfigMap for %s is missing or empty; create it before the upgrade, or put tables in the value files", dir)
			}
			err = errors.Join(err, readErr)
		}
	}
	return err
}

// checkFiles fails if mail would be deferred for lack of a file. Unlike "quorumta check", it covers computed paths.
func checkFiles(f *config.File) error {
	if absent := rollout.AbsentFiles(f); len(absent) > 0 {
		return fmt.Errorf("these files are missing: %s", strings.Join(absent, ", "))
	}
	return nil
}

// podCount returns the number of pods up to the highest existing ordinal.
func (r *release) podCount(in installation) (size int) {
	for _, p := range in.pods {
		size = max(size, r.ordinal(p.Name)+1)
	}
	return size
}

// checkSize fails if the new number of nodes would stop a member, or add one that cannot join.
func (r *release) checkSize(in installation) error {
	if !in.isBootstrapped() {
		return nil
	}
	var members []string
	if in.state != nil && in.oldFirst == "" {
		members = strings.Fields(in.state.Data[keyMembers])
	}
	if size := r.podCount(in); len(members) == 0 && size > 0 && size != r.Nodes {
		return fmt.Errorf("the members of the cluster are unknown: upgrade with nodes=%d first, and change the size afterward", size)
	}
	surplus := slices.DeleteFunc(members, func(name string) bool { return r.ordinal(name) < r.Nodes })
	if len(surplus) > 0 {
		return fmt.Errorf("nodes=%d would stop members that still hold mail: %s. Remove each of them first: kubectl -n %s exec %s -- quorumta cluster remove %s",
			r.Nodes, strings.Join(surplus, ", "), r.Namespace, r.podName(0), surplus[len(surplus)-1])
	}
	return nil
}

// checkHealth fails if a rolling update would stop a ready pod while another one is not ready. The update starts
// at the highest ordinal and waits for each pod, so it can repair the pods at the top.
func (r *release) checkHealth(in installation) error {
	var down []string
	for i := range min(r.podCount(in), r.Nodes) {
		name := r.podName(i)
		if !slices.ContainsFunc(in.pods, func(p kubePod) bool { return p.Name == name && p.IsReady() }) {
			down = append(down, name)
		} else if len(down) > 0 {
			return fmt.Errorf("the cluster is degraded: restarting %s could break quorum while these pods are not ready: %s. "+
				"Repair them, or accept an outage with --set 'skipChecks={health}'", name, strings.Join(down, ", "))
		}
	}
	return nil
}

// createMissing creates the Secrets and the state, and starts or ends maintenance.
func (c *checkCmd) createMissing(ctx context.Context, in installation, f *config.File) error {
	r := &c.Release
	state := map[string]string{keyBootstrap: bootstrapUsed, keyMaintenance: strconv.FormatBool(c.Maintenance)}
	if c.Revision > 0 {
		state[keyRevision] = strconv.Itoa(c.Revision)
	}
	if !in.isBootstrapped() && !r.Founded {
		state[keyBootstrap] = bootstrapAllowed
		if err := r.createNodeSecrets(ctx, f); err != nil {
			return err
		}
	}
	// This is an upgrade from version 1 of the chart.
	if in.oldFirst != "" {
		trustsOldNetwork, err := r.keepOldConfig(ctx)
		if err != nil {
			return err
		}
		if trustsOldNetwork {
			state[keyTrusted] = oldTrustedNetwork
		}
	}
	if err := r.api.Create(ctx, kubeSecret{ObjectMeta: r.newMeta(r.joinName())}); err != nil {
		return err
	}
	if state[keyTrusted] != "" || (in.state != nil && in.state.Data[keyTrusted] != "") {
		r.warnOfOldTrust()
	}
	if in.state == nil {
		return r.api.Create(ctx, configMap{ObjectMeta: r.newMeta(r.stateName()), Data: state})
	}
	if !in.isBootstrapped() {
		delete(state, keyBootstrap) // a node may have used the permission meanwhile
	}
	return r.setState(ctx, state)
}

// keepOldConfig protects the ConfigMap of version 1 of the chart from deletion, because the pods that have not been
// replaced yet mount it. It reports whether that configuration trusts oldTrustedNetwork.
func (r *release) keepOldConfig(ctx context.Context) (trusts bool, err error) {
	old, err := findObject[configMap](ctx, r.api, r.Name+"-config")
	if old == nil {
		return false, err
	}
	keep := map[string]string{
		"helm.sh/resource-policy": "keep", argoSyncOptions: "Prune=false", argoCompareOptions: "IgnoreExtraneous",
	}
	return hasOldTrust(old.Data[configFile]), r.api.Patch(ctx, configMap{Name: old.Name, Annotations: keep})
}
