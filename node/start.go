package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime/debug"

	"quorumta/config/strict"
	"quorumta/internal/pressure"
)

// ErrPrinted reports a failure whose details have already been printed.
var ErrPrinted = errors.New("printed")

// Serve runs the node configured at path until ctx ends or a drain is requested, and then drains it. Each
// value from reload reloads the file. Configuration errors are written to w, one per line.
func Serve(ctx context.Context, path, name, version string, reload <-chan os.Signal, w io.Writer) error {
	n := &node{version: version}
	if err := n.selectConfiguration(ctx, path, name); err != nil {
		if errs, ok := errors.AsType[strict.ConfigErrors](err); ok {
			fmt.Fprintln(w, errs)
			return ErrPrinted
		}
		return err
	}
	n.memoryOptions = tuneMemory()
	err := runNode(ctx, n, reload)
	if errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0 {
		return fmt.Errorf("%w; the node runs as UID %d, which must own the configuration directory, the key files and the data directory (use chown -R)", err, os.Geteuid())
	}
	return err
}

// gcPercent is the GOGC value. The default of 100 costs 3 to 4% more CPU time per message.
const gcPercent = 200

// tuneMemory requests huge pages, and sets the memory limit and GC percentage unless GOMEMLIMIT or GOGC is
// set. If neither is, the returned options let the memory gauge steer the collector.
func tuneMemory() (o pressure.MemoryOptions) {
	_ = adviseHugeHeap(pressure.WorkingSetBytes) // a kernel without huge pages is merely slower
	hasLimit := os.Getenv("GOMEMLIMIT") != ""
	hasPercent := os.Getenv("GOGC") != ""
	if !hasLimit {
		o.Limit = pressure.DefaultMemoryLimit()
		debug.SetMemoryLimit(o.Limit)
	}
	if !hasPercent {
		debug.SetGCPercent(gcPercent)
	}
	if !hasLimit && !hasPercent {
		o.SetTarget = debug.SetMemoryLimit
	}
	return o
}
