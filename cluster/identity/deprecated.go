package identity

import "github.com/cockroachdb/pebble/v2/vfs"

// Founding is the former name of Bootstrapping.
//
// Deprecated: Use [Bootstrapping].
const Founding = Bootstrapping

// Wrong is the former name of Diverged.
//
// Deprecated: Use [Diverged].
const Wrong = Diverged

// KeepAddresses is the former name of UpdateAddresses.
//
// Deprecated: Use [Identity.UpdateAddresses].
func (i *Identity) KeepAddresses(edit func(addresses map[string]string)) error {
	return i.UpdateAddresses(edit)
}

// KeepMap is the former name of SaveMap.
//
// Deprecated: Use [Identity.SaveMap].
func (i *Identity) KeepMap(text []byte) error { return i.SaveMap(text) }

// Old is the former name of PredatesMap.
//
// Deprecated: Use [Identity.PredatesMap].
func (i *Identity) Old() bool { return i.PredatesMap() }

// WriteBy is the former name of SetFS.
//
// Deprecated: Use [Identity.SetFS].
func (i *Identity) WriteBy(fs vfs.FS) { i.SetFS(fs) }
