package node

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"quorumta/admin"
	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/node/reload"
	"quorumta/node/retention"
	"quorumta/toolchain/compile"
)

// reloadableKeys returns the configuration keys that a reload applies.
func reloadableKeys() []string { return config.Schema().KeysAppliedAt(schema.AtReload) }

// isReloadable reports whether a reload applies a change to key, which may be nested at any depth.
func isReloadable(key string) bool {
	return slices.ContainsFunc(reloadableKeys(), func(k string) bool { return key == k || strings.HasPrefix(key, k+".") })
}

// reload loads the configuration again and applies the reloadable keys without interrupting sessions or
// deliveries. An invalid file changes nothing. Changed keys that need a restart are logged. text, if not nil,
// replaces the file.
func (n *node) reload(trigger reload.Trigger, text []byte) error {
	previous := n.loadedConfig
	err := n.pushes.validator.Reload(trigger, text, func(f *config.File) error {
		if trigger != reload.TriggerPush {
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
	f := n.loadedConfig
	reloadable, _ := splitReloadable(changedKeys(previous, f))
	_, needRestart := splitReloadable(changedKeys(n.startConfig, f)) // since the start, not since the last reload
	needRestart = slices.DeleteFunc(needRestart, func(key string) bool { return switchesFile(key, n.startConfig, f) })
	if n.certificatesMatch {
		needRestart = slices.DeleteFunc(needRestart, func(key string) bool { return key == "certificates" })
		if !slices.Equal(previous.Certificates, f.Certificates) {
			reloadable = append(reloadable, "certificates")
		}
	} else if !slices.Contains(needRestart, "certificates") { // the node could not return to the files that it started with
		needRestart = append(needRestart, "certificates")
	}
	if n.listeners.Load().needsRestart {
		reloadable = slices.DeleteFunc(reloadable, func(key string) bool { return key == "listeners" })
		needRestart = append(needRestart, "listeners")
	}
	level := logLevel(f.Log.Level)
	n.minLogLevel.Set(min(level, n.minLogLevel.Level())) // so that this reload is still logged
	defer n.minLogLevel.Set(level)
	for _, w := range append(f.Warnings(), hostWarnings(f)...) {
		n.log.Warn(w.String())
	}
	if len(needRestart) > 0 {
		n.log.Warn("some configuration changes require a restart", "keys", strings.Join(needRestart, " "))
	}
	result := &api.ReloadResponse{Changed: len(reloadable), Keys: append([]string{}, reloadable...), Restart: append([]string{}, needRestart...)}
	result.UselessLines = reload.DescribeFindings(n.pushes.validator.IneffectiveLines())
	for _, line := range result.UselessLines {
		n.log.Warn("a table was loaded with a new line that has no effect", "error", line)
	}
	n.reloadKeys(f, result)
	n.log.Info("configuration reloaded", "changed", strings.Join(result.Keys, " "))
	n.lastReload.Store(result)
	n.runningConfig.Store(f)
	n.declareApplications(f)
	n.pushes.RecordLoaded(f.Digest(), needRestart)
	if trigger == reload.TriggerPush {
		n.accounts.Reloaded("")
	}
	return nil
}

// switchToAcceptedCopies makes the running settings read the last accepted copies of the rejected files, and of no others.
func (n *node) switchToAcceptedCopies() error {
	if err := n.pushes.validator.Reload(reload.TriggerPoll, nil, n.applyConfig); err != nil {
		n.log.Error("failed to switch between an edited file and its last accepted copy; retrying", "error", err)
		return err
	}
	n.runningConfig.Store(n.loadedConfig)
	return nil
}

// reloadAndReport reloads the configuration for an operator.
func (n *node) reloadAndReport(ctx context.Context, q api.ReloadRequest) (*api.ReloadResponse, error) {
	trigger := reload.TriggerReload
	if q.Force {
		trigger = reload.TriggerForce
	} else if q.Partial {
		trigger = reload.TriggerPartial
	}
	before := n.runningConfig.Load().Digest()
	if err := n.reloadNow(ctx, trigger, nil); err != nil {
		return nil, err
	}
	n.accounts.Reloaded(admin.Caller(ctx))
	result := *n.lastReload.Load()
	result.Edits = n.pushes.LocalStatus().Edits
	result.AffectsOtherNodes = n.editsAffectOtherNodes(before, result.Unapplied)
	if q.Partial {
		result.Rejected = n.configurationStatus().Rejected
	}
	return &result, nil
}

// editsAffectOtherNodes reports whether a reload has left this node delivering other nodes' mail with settings that they
// do not have. before is the digest of the settings before the reload.
func (n *node) editsAffectOtherNodes(before string, unapplied []string) bool {
	f := n.runningConfig.Load()
	if f.Cluster.Witness || f.Cluster.ManagedBy == "files" || len(n.cluster.Map().Members) < 2 {
		return false
	}
	return len(unapplied) > 0 || (!n.pushes.IsManagedByPush() && f.Digest() != before)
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
	inboundSide, err := n.buildInbound(f, listeners)
	if err != nil {
		return err
	}
	inboundPolicy := inboundSide.Policy
	if f.StoredSetID() != n.loadedConfig.StoredSetID() {
		n.ruleBuilder.keys = nil // for up to a second, the cache would return the keys of the previous version
	}
	for _, path := range aliasFiles(f) {
		n.aliases.Revalidate(path)
	}
	deliveryRules, err := n.installDeliveryRules(f)
	if err != nil {
		return err
	}
	if err := n.acmeCerts.Configure(f.ACME); err != nil {
		return err
	}
	inboundPolicy.Logins = n.installLoginGuard(inboundPolicy.Rates)
	n.filterMeters.Watch(inboundPolicy.Inspection.Filters)
	n.withdrawal.Reset()
	n.certificatesMatch = n.listenerCerts.SwitchFiles(f.Certificates)
	sockets.Commit(inboundPolicy)
	n.activateListeners(listeners)
	n.smtp.SetLimits(inboundSide.Limits)
	n.apiListener.SetLimits(f)
	n.apiListener.SetKeyFile(f)
	if err := n.webUI.SetUsers(f); err != nil {
		n.log.Error("the users in web.passwords have no access until the file can be read", "error", err)
	}
	n.delivery.SetRules(deliveryRules)
	n.setHopCheckRules(f, deliveryRules, inboundPolicy.Rewrites)
	n.retention.Configure(retention.ConfiguredLimits(f))
	n.env.Store(f.Env())
	n.drainGraceNanos.Store(int64(f.DrainGrace))
	return nil
}

// switchesFile reports whether the change to key only adds, removes or replaces the file of API keys, as every push of a
// directory does. A reload applies that.
func switchesFile(key string, before, after *config.File) bool {
	return key == "api.keys" && before.API.Listen != "" && after.API.Listen != ""
}

// changedKeys returns the keys in which two configurations differ, such as "nets" or "keep.history".
func changedKeys(a, b *config.File) []string {
	return diffFields(reflect.ValueOf(a).Elem(), reflect.ValueOf(b).Elem(), "")
}

// diffFields returns the YAML keys of the fields that differ between two structs, each after prefix. It
// descends one level into sections that are not reloadable as a whole.
func diffFields(a, b reflect.Value, prefix string) []string {
	var keys []string
	for field, value := range a.Fields() {
		tag := field.Tag.Get("yaml")
		other := b.FieldByIndex(field.Index)
		if tag == "" || reflect.DeepEqual(value.Interface(), other.Interface()) {
			continue
		}
		key := prefix + tag
		if value.Kind() == reflect.Struct && prefix == "" && !slices.Contains(reloadableKeys(), key) {
			keys = append(keys, diffFields(value, other, key+".")...)
			continue
		}
		keys = append(keys, key)
	}
	return keys
}

// splitReloadable separates the keys that a reload applies from those that need a restart. It drops
// bootstrap-only keys.
func splitReloadable(keys []string) (reloadable, needRestart []string) {
	for _, key := range keys {
		switch {
		case slices.Contains(reloadableKeys(), key):
			reloadable = append(reloadable, key)
		case !slices.Contains(config.Schema().KeysAppliedAt(schema.AtBootstrap), key):
			needRestart = append(needRestart, key)
		}
	}
	return reloadable, needRestart
}
