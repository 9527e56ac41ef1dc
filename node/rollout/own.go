package rollout

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/toolchain/compile"
)

// identityKeys are the keys that are expected to differ between the files of two nodes.
var identityKeys = []string{
	"node", "hostname", "data", "cluster.listen", "cluster.zone", "cluster.witness", "cluster.tls", "tls.cert", "tls.key",
	"admin.socket", "admin.listen", "admin.metrics", "admin.queue", "api.listen", "web.listen", "web.url",
}

// isNodeSpecific reports whether a push leaves out key, which may be nested.
func isNodeSpecific(key string) bool {
	section, _, _ := strings.Cut(key, ".")
	return config.Schema().IsNodeSpecific(section)
}

// ownSettings returns the node-specific settings that the node runs. While one of them waits for a restart, it
// lacks the reloads since that change.
func (r *Manager) ownSettings() config.Part {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.startedNodePart
}

// ignoredSettings returns the settings in the node-specific part of a pushed file that its author may expect the
// push to change.
func (r *Manager) ignoredSettings(node config.Part) ([]compile.Setting, error) {
	local, err := r.differencesFromRunning(node)
	if err != nil {
		return nil, err
	}
	present, _, err := compile.ChangedSettings(nil, node.Text)
	if err != nil {
		return nil, err
	}
	has := func(settings []compile.Setting, section string) bool {
		return slices.ContainsFunc(settings, func(s compile.Setting) bool { return s.Section() == section })
	}
	if !has(present, "cluster") { // this is not a copy of a node's file, so a missing section is no change
		local = slices.DeleteFunc(local, func(s compile.Setting) bool { return !has(present, s.Section()) })
	}
	if has(local, "node") && r.namesOtherNode(node) {
		local = slices.DeleteFunc(local, func(s compile.Setting) bool { return slices.ContainsFunc(identityKeys, s.IsWithin) })
	}
	return local, nil
}

// differencesFromRunning returns the settings in which node differs from what this node runs: the last loaded
// value of each key, or the earlier one if the key waits for a restart.
func (r *Manager) differencesFromRunning(node config.Part) ([]compile.Setting, error) {
	r.mu.Lock()
	started := r.startedNodePart
	loaded := r.loadedNodePart
	restart := r.restartKeys
	r.mu.Unlock()
	fromStarted, _, err := compile.ChangedSettings(started.Text, node.Text)
	if err != nil {
		return nil, err
	}
	fromLoaded, _, err := compile.ChangedSettings(loaded.Text, node.Text)
	waits := func(s compile.Setting) bool { return slices.ContainsFunc(restart, s.IsWithin) }
	return append(slices.DeleteFunc(fromLoaded, waits), slices.DeleteFunc(fromStarted, func(s compile.Setting) bool { return !waits(s) })...), err
}

// namesOtherNode reports whether the part's node key is set to a name other than this node's.
func (r *Manager) namesOtherNode(node config.Part) bool {
	var keys struct {
		Node string `yaml:"node"`
	}
	return yaml.Unmarshal(node.Text, &keys) == nil && keys.Node != "" && keys.Node != r.o.Node.Name()
}
