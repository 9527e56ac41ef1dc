// Package version reports the version of the running binary.
package version

import (
	"cmp"
	"runtime/debug"
)

var (
	// release is the version of a release build. deploy/build sets it with the linker's -X flag.
	release string
)

// String returns the release version, or the module version for other builds. The commit
// follows if the binary was built in a Git checkout.
func String() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return cmp.Or(release, "unknown")
	}
	version := cmp.Or(release, info.Main.Version)
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			return version + " " + s.Value[:12]
		}
	}
	return version
}
