package reload

import (
	"bytes"
	"os"
	"time"
)

// A reload waits up to reloadWriterTimeout for a program that is writing a file, and then fails. A start without a copy
// of that file waits up to startWriterTimeout.
const (
	reloadWriterTimeout = 3 * time.Second
	startWriterTimeout  = time.Minute
)

// writerTimeout returns how long the review waits for a program that is writing a file of the input.
func (r *review) writerTimeout(in *watchedPath) time.Duration {
	switch {
	case !r.awaitsWriters:
		return 0
	case r.trigger == triggerStart && !r.hasCopy(in):
		return startWriterTimeout
	}
	return reloadWriterTimeout
}

// SetVersionTest supplies the function that reports whether the node belongs to a cluster which has yet to store its first
// version. It must precede Watch and Reload.
func (g *Validator) SetVersionTest(lacksVersion func() bool) { g.lacksVersion = lacksVersion }

// awaitsFirstVersion reports whether a node with these settings is managed by pushes, but has no version to read its files from.
func (g *Validator) awaitsFirstVersion(s settings) bool {
	return s.managedByPush && g.lacksVersion != nil && g.lacksVersion()
}

// awaitsApply reports whether the review leaves an edit of the input to a later apply, although it is valid.
func (r *review) awaitsApply(in *watchedPath) bool {
	if r.trigger != triggerStart && in.IsPushable() && !in.NodeSpecific && r.validator.awaitsFirstVersion(r.settings) {
		return true
	}
	return in.IsPassword() && !r.loadsEditedSettings()
}

// loadsEditedSettings reports whether the review has the settings that an edited password may have been written for.
func (r *review) loadsEditedSettings() bool {
	switch r.trigger {
	case TriggerPoll:
		return false
	case TriggerPush: // a version with files brings its own passwords
		return !r.settings.hasPushedFiles
	}
	return !r.replacesFile
}

// differsFromCopy reports whether the node has a copy of the input, and the file at path has other content.
func (r *review) differsFromCopy(in *watchedPath, path string) bool {
	if !r.hasCopy(in) {
		return false
	}
	accepted, _ := r.validator.store.ReadFile(path) // a missing file equals an empty one
	content, _ := os.ReadFile(path)
	return !bytes.Equal(content, accepted)
}
