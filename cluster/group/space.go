package group

import (
	"fmt"

	"quorumta/cluster/store/snapshot"
)

// pausedForSpace reports whether the replica accepts no entries because its disk is nearly full.
func (g *Group) pausedForSpace() bool { return g.o.RejectAppends != nil && g.o.RejectAppends() }

// lacksSpaceFor reports whether a snapshot of the size must be rejected (PROTOCOL 31). A paused replica never
// learns that its mail was delivered, so it accepts a snapshot that frees space: one that is less than half of
// its state, and fits on the disk both as a download and as tables.
func (g *Group) lacksSpaceFor(size int64) bool {
	if !g.pausedForSpace() {
		return false
	}
	stateBytes, err := g.o.State.DiskBytes()
	if err != nil || 2*size > stateBytes {
		return true
	}
	disk, path := g.o.Snapshots.DownloadFile()
	usage, err := disk.GetDiskUsage(disk.PathDir(path))
	return err != nil || usage.AvailBytes < 3*uint64(size)
}

// guardedChunks downloads only the snapshots that the disk has space for.
type guardedChunks struct {
	chunkStore
	lacksSpaceFor func(size int64) bool
}

// Resume implements chunkStore.
func (c guardedChunks) Resume(manifest []byte) (id [16]byte, d chunkDownload, err error) {
	if m, err := snapshot.DecodeManifest(manifest); err == nil && c.lacksSpaceFor(m.Size()) {
		return id, nil, fmt.Errorf("the disk is too full for a snapshot of %d bytes; free some space on this replica's node", m.Size())
	}
	return c.chunkStore.Resume(manifest)
}
