package node

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/node/compile"
	"quorumta/node/reload"
	"quorumta/node/retention"
)

// reloadableKeys returns the configuration keys that a reload applies.
func reloadableKeys() []string { return config.Schema().Applied(schema.AtReload) }

// isReloadable reports whether a reload applies a change to key, which may be nested at any depth.
func isReloadable(key string) bool {
	return slices.ContainsFunc(reloadableKeys(), func(k string) bool { return key == k || strings.HasPrefix(key, k+".") })
}

// reload loads the configuration again and applies the reloadable keys without interrupting sessions or
// deliveries. An invalid file changes nothing. Changed keys that need a restart are logged. text, if not nil,
// replaces the file.
func (n *node) reload(route reload.Trigger, text []byte) error {
	previous := n.loaded
	err := n.pushes.gate.Reload(route, text, func(f *config.File) error {
		if route != reload.TriggerPush {
			if err := n.checkManualReload(f); err != nil {
				return err
			}
		}
		if err := n.pushes.VerifyFiles(f); err != nil {
			return err
		}
		return n.applyConfig(f)
	})
	if reload.NeedsForce(err) {
		err = fmt.Errorf("%w; to proceed anyway, use --force", err)
	}
	if err != nil {
		n.log.Error("configuration reload failed; keeping the previous configuration", "error", err)
		return err
	}
	f := n.loaded
	reloadable, _ := splitReloadable(changedKeys(previous, f))
	_, fixed := splitReloadable(changedKeys(n.file, f)) // since the start, not since the last reload
	fixed = slices.DeleteFunc(fixed, func(key string) bool { return switchesFile(key, n.file, f) })
	if n.certificatesMatch {
		fixed = slices.DeleteFunc(fixed, func(key string) bool { return key == "certificates" })
		if !slices.Equal(previous.Certificates, f.Certificates) {
			reloadable = append(reloadable, "certificates")
		}
	} else if !slices.Contains(fixed, "certificates") { // the node could not return to the files that it started with
		fixed = append(fixed, "certificates")
	}
	if n.listeners.Load().postponed {
		reloadable, fixed = slices.DeleteFunc(reloadable, func(key string) bool { return key == "listeners" }), append(fixed, "listeners")
	}
	level := logLevel(f.Log.Level)
	n.minLogLevel.Set(min(level, n.minLogLevel.Level())) // so that this reload is still logged
	defer n.minLogLevel.Set(level)
	for _, w := range append(f.Warnings(), hostWarnings(f)...) {
		n.log.Warn(w)
	}
	if len(fixed) > 0 {
		n.log.Warn("some configuration changes require a restart", "keys", strings.Join(fixed, " "))
	}
	result := &api.ReloadResponse{Changed: len(reloadable), Keys: append([]string{}, reloadable...), Restart: append([]string{}, fixed...)}
	result.UselessLines = reload.DescribeFindings(n.pushes.gate.UselessLines(), "")
	for _, line := range result.UselessLines {
		n.log.Warn("a table was loaded with a new line that has no effect", "error", line)
	}
	n.reloadKeys(f, result)
	n.log.Info("configuration reloaded", "changed", strings.Join(result.Keys, " "))
	n.lastReload.Store(result)
	n.running.Store(f)
	n.pushes.Runs(f.Digest(), fixed)
	return nil
}

// switchCopies makes the running settings read the last accepted copies of the rejected files, and of no others.
func (n *node) switchCopies() error {
	if err := n.pushes.gate.Reload(reload.TriggerPoll, nil, n.applyConfig); err != nil {
		n.log.Error("failed to switch between an edited file and its last accepted copy; retrying", "error", err)
		return err
	}
	n.running.Store(n.loaded)
	return nil
}

// reloadAndReport reloads the configuration for an operator.
func (n *node) reloadAndReport(ctx context.Context, q api.ReloadRequest) (*api.ReloadResponse, error) {
	route := reload.TriggerReload
	if q.Force {
		route = reload.TriggerForce
	} else if q.Partial {
		route = reload.TriggerPartial
	}
	before := n.running.Load().Digest()
	if err := n.reloadNow(ctx, route, nil); err != nil {
		return nil, err
	}
	result := *n.lastReload.Load()
	result.Edits = n.pushes.Own().Edits
	result.AffectsOtherNodes = n.editsAffectOtherNodes(before, result.Unapplied)
	if q.Partial {
		result.Rejected = n.configurationStatus().Rejected
	}
	return &result, nil
}

// editsAffectOtherNodes reports whether a reload has left this node delivering other nodes' mail with settings that they
// do not have. before is the digest of the settings before the reload.
func (n *node) editsAffectOtherNodes(before string, unapplied []string) bool {
	f := n.running.Load()
	if f.Cluster.Witness || f.Cluster.ManagedBy == "files" || len(n.cluster.Map().Members) < 2 {
		return false
	}
	return len(unapplied) > 0 || (!n.pushes.Prescribed() && f.Digest() != before)
}

// applyConfig applies the reloadable settings of f, or returns an error.
func (n *node) applyConfig(f *config.File) error {
	if errs := compile.CheckTransportUsers(f, permissionDeniedText); len(errs) > 0 {
		return errs
	}
	listeners, err := n.listenersAfterReload(f)
	if err != nil {
		return err
	}
	sockets, err := n.prepareListeners(f, listeners)
	if err != nil {
		return err
	}
	defer sockets.Discard()
	accept, err := n.buildInboundPolicy(f, listeners)
	if err != nil {
		return err
	}
	if f.StoredFiles() != n.loaded.StoredFiles() {
		n.ruleBuilder.keys = nil // for up to a second, the cache would return the keys of the previous version
	}
	for _, path := range aliasFiles(f) {
		n.aliases.Revalidate(path)
	}
	deliver, err := n.installDeliveryRules(f)
	if err != nil {
		return err
	}
	if err := n.acmeCerts.Want(f.ACME); err != nil {
		return err
	}
	accept.Logins = n.installLoginGuard(accept.Rates)
	n.filters.Watch(accept.Looks.Filters)
	n.withdrawal.Reset()
	n.certificatesMatch = n.listenerCerts.Follow(f.Certificates)
	sockets.Commit(accept)
	n.adoptListeners(listeners)
	n.smtp.SetLimits(smtpLimits(f))
	n.applications.SetLimits(f)
	n.applications.SetKeyFile(f.API.Keys)
	n.webUI.SetPasswordFile(f.Web.Passwords)
	n.delivery.SetRules(deliver)
	n.setHopCheckRules(f, deliver, accept.Rewrites)
	n.retention.Want(retention.Configured(f))
	n.env.Store(f.Env())
	n.grace.Store(int64(f.DrainGrace))
	return nil
}

// switchesFile reports whether the change to key only names another file of API keys or web UI passwords, as every
// push of a directory does. A reload applies that.
func switchesFile(key string, before, after *config.File) bool {
	return key == "api.keys" && before.API.Keys != "" && after.API.Keys != "" ||
		key == "web.passwords" && before.Web.Passwords != "" && after.Web.Passwords != ""
}

// changedKeys returns the keys in which two configurations differ, such as "nets" or "keep.history".
func changedKeys(a, b *config.File) []string {
	return diffFields(reflect.ValueOf(a).Elem(), reflect.ValueOf(b).Elem(), "")
}

// diffFields returns the YAML keys of the fields that differ between two structs, prefixed with above. It
// descends one level into sections that are not reloadable as a whole.
func diffFields(a, b reflect.Value, above string) []string {
	var keys []string
	for field, value := range a.Fields() {
		tag, other := field.Tag.Get("yaml"), b.FieldByIndex(field.Index)
		if tag == "" || reflect.DeepEqual(value.Interface(), other.Interface()) {
			continue
		}
		key := above + tag
		if value.Kind() == reflect.Struct && above == "" && !slices.Contains(reloadableKeys(), key) {
			keys = append(keys, diffFields(value, other, key+".")...)
			continue
		}
		keys = append(keys, key)
	}
	return keys
}

// splitReloadable separates the keys that a reload applies from those that need a restart. It drops
// bootstrap-only keys.
func splitReloadable(keys []string) (reloadable, fixed []string) {
	for _, key := range keys {
		switch {
		case slices.Contains(reloadableKeys(), key):
			reloadable = append(reloadable, key)
		case !slices.Contains(config.Schema().Applied(schema.AtBootstrap), key):
			fixed = append(fixed, key)
		}
	}
	return reloadable, fixed
}
