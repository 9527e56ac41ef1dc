package store

import "github.com/cockroachdb/pebble/v2"

// formats maps cluster format versions to the Pebble file format that may be written from that version on. A
// binary with an older Pebble cannot read a newer format, and every node must be able to downgrade until the
// upgrade is finalized. To adopt a new Pebble format, add an entry for the next version. Never change an
// entry.
var formats = []format{
	{0, pebble.FormatValueSeparation},
}

type format struct {
	version int
	pebble  pebble.FormatMajorVersion
}

// pebbleFormatFor returns the Pebble format allowed at a cluster format version.
func pebbleFormatFor(formatVersion int) pebble.FormatMajorVersion {
	return selectFormat(formats, formatVersion)
}

// selectFormat returns the last format in all that is allowed at formatVersion, or else the first.
func selectFormat(all []format, formatVersion int) pebble.FormatMajorVersion {
	newest := all[0].pebble
	for _, f := range all {
		if f.version <= formatVersion {
			newest = f.pebble
		}
	}
	return newest
}
