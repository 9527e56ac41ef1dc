package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/toolchain/compile"
)

// summarize names the settings and files in which the configuration x differs from its predecessor, and caches that
// for List. It returns "" if they cannot be compared.
func (r *Manager) summarize(ctx context.Context, h *history, x control.Item) string {
	if text, ok := r.summaries.Load(x.Number); ok {
		return text.(string)
	}
	i := slices.IndexFunc(h.configs, func(y control.Item) bool { return y.Number == x.Number })
	if i < 1 {
		return ""
	}
	names, err := r.changesBetween(ctx, h.configs[i-1], x)
	if err != nil {
		return ""
	}
	text := cmp.Or(abbreviate(names), "nothing")
	r.summaries.Store(x.Number, text)
	evictDropped(&r.summaries, h)
	return text
}

// changesBetween returns the names of the settings and files that differ between two stored configurations.
func (r *Manager) changesBetween(ctx context.Context, x, y control.Item) ([]string, error) {
	before, err := r.loadItem(ctx, x)
	if err != nil {
		return nil, err
	}
	after, err := r.loadItem(ctx, y)
	if err != nil {
		return nil, err
	}
	changed, _, err := compile.ChangedSettings(before.Text, after.Text)
	if err != nil || r.o.Witness {
		return compile.SettingLocations(changed), err
	}
	var names []string
	for _, place := range compile.SettingLocations(changed) {
		entry := strings.SplitAfter(place, "]")[0] // a list entry stands for all its keys
		if entry != config.PushedFilesKey {
			names = append(names, entry)
		}
	}
	names = slices.Compact(names)
	old, err := r.files.Manifest(before.FileSetID)
	if err != nil {
		return nil, err
	}
	updated, err := r.files.Manifest(after.FileSetID)
	if err != nil {
		return nil, err
	}
	for _, name := range store.ChangedFiles(old, updated) {
		names = append(names, "file "+name)
	}
	return names, nil
}

// abbreviate joins the first names, and counts the rest.
func abbreviate(names []string) string {
	const maxNames = 6
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
	}
	return strings.Join(names, ", ")
}
