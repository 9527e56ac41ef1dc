package rollout

import (
	"context"
	"slices"
	"sync"

	"quorumta/cluster/control"
	"quorumta/config/store"
)

// A history is limited to retainedLargeConfigs if its files exceed maxHistoryBytes, or if the compressed text of a
// configuration exceeds maxSmallTextBytes. Snapshots and backups contain all texts. The latest retainedUpdates versions
// that change only files stay even if the history is full, so that they can be undone.
const (
	retainedLargeConfigs = 10
	retainedUpdates      = 5
	maxHistoryBytes      = 1_000_000_000
	maxSmallTextBytes    = 100_000
)

// version describes the content of a stored configuration.
type version struct {
	number uint64
	// settingsDigest is "" if the content is unavailable, and fileSetID if it has no files.
	settingsDigest, fileSetID string
}

// describeVersion returns the description of the configuration x. After an error, it has only the number.
func (r *Manager) describeVersion(ctx context.Context, x control.Item) (version, error) {
	if cached, ok := r.versions.Load(x.Number); ok {
		return cached.(version), nil
	}
	shared, err := r.loadItem(ctx, x)
	if err != nil {
		return version{number: x.Number}, err
	}
	v := version{number: x.Number, settingsDigest: shared.SettingsDigest, fileSetID: shared.FileSetID}
	r.versions.Store(x.Number, v)
	return v, nil
}

// evictDropped removes the configurations that have left the history from a cache, whose keys are their numbers.
func evictDropped(cache *sync.Map, h *history) {
	for key := range cache.Range {
		number := key.(uint64)
		retained := slices.ContainsFunc(h.configs, func(x control.Item) bool { return x.Number == number })
		if !retained && number < h.newest.Number { // h may predate the latest push
			cache.Delete(number)
		}
	}
}

// versionsToDrop returns the numbers of the versions that leave a history when the last of all is added. An update, which
// changes only files, displaces only other updates. limit returns how many versions of a list may stay.
func versionsToDrop(all []version, limit func([]version) int) (numbers []uint64) {
	var settings, updates []version
	for i, v := range all {
		if i > 0 && v.settingsDigest != "" && v.settingsDigest == all[i-1].settingsDigest {
			updates = append(updates, v)
		} else {
			settings = append(settings, v)
		}
	}
	if newest := all[len(all)-1]; !slices.Contains(updates, newest) && len(settings) > limit(settings) {
		oldestKept := settings[len(settings)-limit(settings)]
		kept := all[slices.Index(all, oldestKept):]
		for _, v := range all[:len(all)-len(kept)] {
			numbers = append(numbers, v.number)
		}
		return append(numbers, versionsToDrop(kept, limit)...)
	}
	room := max(retainedUpdates, limit(all)-len(settings))
	for _, v := range updates[:max(0, len(updates)-room)] {
		numbers = append(numbers, v.number)
	}
	return numbers
}

// retainCount returns how many of the versions to retain when a configuration with this content is added.
func retainCount(files *store.FileSets, versions []version, content []byte) int {
	var total int64
	seen := map[string]bool{}
	for _, v := range versions {
		m, err := files.Manifest(v.fileSetID)
		if err != nil {
			continue // the set takes no space here
		}
		for _, f := range m.Files {
			if !seen[f.Sum] {
				seen[f.Sum] = true
				total += f.Size
			}
		}
	}
	if total > maxHistoryBytes || len(content) > maxSmallTextBytes {
		return retainedLargeConfigs
	}
	return retainedConfigs
}
