package pressure

import (
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// WorkingSetBytes is the Go memory that a busy node needs with a simple configuration.
const WorkingSetBytes = 450 << 20

// DefaultMemoryLimit returns the Go memory limit for this process, in bytes. It depends on the machine's memory and on
// the lowest limit of the process's cgroup and its ancestors.
func DefaultMemoryLimit() int64 {
	return limitFor(memlimit.FromSystem, memlimit.FromCgroup, fromMeminfo("/proc/meminfo"))
}

// fromMeminfo returns a source that reads MemTotal from the file at path. Only that shows the limit of an LXC
// container, which is set on a cgroup that the container cannot see.
func fromMeminfo(path string) memlimit.Provider {
	return func() (uint64, error) {
		text, err := os.ReadFile(path)
		if err != nil {
			return 0, err
		}
		_, value, _ := strings.Cut(string(text), "MemTotal:")
		var kibibytes uint64
		_, err = fmt.Sscanf(value, "%d kB", &kibibytes)
		return kibibytes << 10, err
	}
}

// MemoryLimit returns the value of GOMEMLIMIT in bytes, or DefaultMemoryLimit if that variable sets no limit.
func MemoryLimit() int64 {
	limit := debug.SetMemoryLimit(-1) // a negative value only reads the limit
	if os.Getenv("GOMEMLIMIT") == "" || limit == math.MaxInt64 {
		return DefaultMemoryLimit()
	}
	return limit
}

// limitFor returns half of the smallest amount that the sources report, which leaves the rest to the storage
// engine and the file cache. If half is less than the working set, it returns up to three quarters. A source
// fails if it knows no amount; if all fail, the limit is the working set.
func limitFor(sources ...memlimit.Provider) int64 {
	var available uint64
	for _, source := range sources {
		amount, err := source()
		if err != nil || amount == 0 {
			continue
		}
		if available == 0 || amount < available {
			available = amount
		}
	}
	if available == 0 {
		return WorkingSetBytes
	}
	return int64(max(available/2, min(WorkingSetBytes, available/4*3)))
}

// gcTargetFor returns the collector's target for the given bytes of live memory: the working set, or about twice the
// live memory if that is more. On a large machine, the limit alone would let garbage triple the heap. The target moves
// in steps, because each change stops the world.
func gcTargetFor(used int64) int64 {
	const step = 32 << 20
	return max(WorkingSetBytes, 2*used/step*step)
}
