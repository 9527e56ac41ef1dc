package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime/debug"

	"quorumta/node/launch"
	"quorumta/node/rules"
)

// Serve runs the node of a configuration file until ctx ends or the node is asked to drain: it
// drains then. Each value from reload has the file read again. Faults of the file go to w, a line
// each.
func Serve(ctx context.Context, path, name, version string, reload <-chan os.Signal, w io.Writer) error {
	f, err := Load(path, name)
	if err != nil {
		return printed(w, err)
	}
	if err := become(f); err != nil {
		return err
	}
	found := tryOut(f)
	found.fatal = append(found.fatal, rules.Foreign(f, denied)...)
	if len(found.fatal) > 0 {
		return printed(w, found.fatal.Sorted())
	}
	boundMemory()
	err = runNode(ctx, f, version, reload)
	if errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0 {
		return fmt.Errorf("%w; the node runs as UID %d, which must own the configuration directory, the key files and the data directory (use chown -R)", err, os.Geteuid())
	}
	return err
}

const (
	// memoryGoal is what the collector keeps a node's memory at, bytes. Most of it is
	// caches and memtables, which last.
	memoryGoal = 450 << 20
	// garbage is how much of that may be there before it is collected, in percent of
	// what is in use, while the goal is far: with 100, as is usual, mail takes 3 to 4 %
	// more processor time.
	garbage = 200
)

// boundMemory sets both, unless GOMEMLIMIT and GOGC do.
func boundMemory() {
	_ = launch.Heap(memoryGoal) // a kernel without huge pages is slower, and no more
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(memoryGoal)
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(garbage)
	}
}
