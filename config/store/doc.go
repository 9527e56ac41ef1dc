// Package store keeps versions of a configuration and its files on a node's disk, and transfers them between nodes.
//
//   - FileSets stores the keys, tables and other files that are pushed with a configuration.
//   - WorkingCopy keeps the configuration directory at the cluster's version.
//   - LastGood is a copy of the settings and files that the node has accepted last.
//   - Snapshot holds the settings and files that a backup needs beyond the stored versions.
//   - ImportedTable records the source of a copied table, so that later updates of the source are noticed.
//
// A file set is immutable. Its ID is a keyed checksum of its manifest, which has a keyed checksum of each file. The
// key is part of the manifest and travels only with the files, so an ID reveals nothing about their content. Every
// file is verified when it is stored and before a node switches to its set.
package store
