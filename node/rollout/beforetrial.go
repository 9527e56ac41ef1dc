package rollout

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/fileutil"
)

// Before a node writes a configuration on trial to its file, it saves the last confirmed one next to it, in
// the fallback file. With that, it can leave the trial without the cluster: when it starts, and at the deadline.
// A configuration that crashes the node therefore cannot keep it down.

const (
	// FallbackSuffix turns the name of a configuration file into that of its fallback file.
	FallbackSuffix = ".before-trial"
	// fallbackHeader is the first line of the fallback file. It names the digest of the configuration on trial.
	fallbackHeader = "# The last confirmed configuration, kept during the trial of %s\n"
	// fallbackProvenance describes the shared part of a file that was restored from the fallback file.
	fallbackProvenance = "the last confirmed configuration"
)

var fallbackDigest = regexp.MustCompile(`^#.* ([0-9a-f]{64})\n`)

// fallback is the content of the fallback file.
type fallback struct {
	trialDigest string
	confirmed   config.Part
}

// readFallback returns the fallback of the configuration file at path, or nil if there is none.
func readFallback(path string) (*fallback, error) {
	text, err := os.ReadFile(path + FallbackSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the last confirmed configuration: %w", err)
	}
	m := fallbackDigest.FindSubmatch(text)
	if m == nil {
		return nil, nil // an administrator's own file
	}
	confirmed, err := config.ParseSharedPart(nil, text[len(m[0]):])
	if err != nil {
		return nil, fmt.Errorf("%s is damaged (%w); delete it", path+FallbackSuffix, err)
	}
	return &fallback{string(m[1]), confirmed}, nil
}

// LastConfirmedIfOnTrial returns the last confirmed configuration if text, the content of the file at path, is on trial, and
// otherwise nil. It changes nothing.
func LastConfirmedIfOnTrial(path string, text []byte) ([]byte, error) {
	f, err := readFallback(path)
	if f == nil {
		return nil, err
	}
	node, shared, err := config.SplitFile(nil, path, text)
	if err != nil || shared.Digest != f.trialDigest {
		return nil, nil // an administrator has edited the file; loading it reports any error
	}
	text, _ = config.MergeParts(node, f.confirmed, fallbackProvenance)
	return text, nil
}

// saveFallback writes the fallback file for a trial.
func (r *Manager) saveFallback(ctx context.Context, t *trial) error {
	confirmed, err := r.loadComplete(ctx, t.item)
	if err != nil {
		return err
	}
	if own, err := os.ReadFile(r.o.File + FallbackSuffix); err == nil && !fallbackDigest.Match(own) {
		return fmt.Errorf("cannot save the last confirmed configuration because %s exists; rename that file", r.o.File+FallbackSuffix)
	}
	if err := store.WriteWithPermissionsOf(r.o.File, r.o.File+FallbackSuffix,
		append(fmt.Appendf(nil, fallbackHeader, t.Digest), confirmed.Text...)); err != nil {
		return fmt.Errorf("cannot save the last confirmed configuration: %w", err)
	}
	r.trialNumber = t.pushed.Number
	r.trialConfirmed = confirmed.Text
	return nil
}

// removeFallback deletes the fallback file.
func (r *Manager) removeFallback() error {
	if err := os.Remove(r.o.File + FallbackSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	r.trialNumber = 0
	r.trialConfirmed = nil
	return fileutil.SyncDir(filepath.Dir(r.o.File))
}

// restoreFallback returns to the configuration in the fallback file, if there is one. It keeps a manually edited
// file unless that is rejected. The fallback file is deleted last, so that the steps are repeated after a crash.
func (r *Manager) restoreFallback(ctx context.Context) error {
	f, err := readFallback(r.o.File)
	if f == nil {
		return err
	}
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	_, shared, err := r.readAccepted()
	if err != nil {
		return err
	}
	if shared.Digest != f.trialDigest && shared.Digest != f.confirmed.Digest {
		return r.removeFallback()
	}
	if err := r.installLocked(ctx, store.InstallOptions{Shared: f.confirmed, Provenance: fallbackProvenance, AppliedDigest: f.trialDigest}); err != nil {
		return fmt.Errorf("cannot restore the last confirmed configuration: %w", err)
	}
	if shared.Digest != f.confirmed.Digest {
		r.o.Log.Info("restored the last confirmed configuration in place of an unconfirmed one")
	}
	if err := r.recordApplied(appliedRecord{Digest: f.confirmed.Digest}); err != nil {
		return err
	}
	return r.removeFallback()
}
