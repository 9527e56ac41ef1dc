package sim_test

import (
	"runtime/pprof"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// onlySchedulersRemain reports whether goroutines remain in virtual time, and all of them are compaction
// schedulers. Pebble leaves its scheduler running if Open fails after the initial flush, and offers no way to
// stop it. A database that was opened and never closed leaves other goroutines as well.
func onlySchedulersRemain() bool {
	var dump strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&dump, 2) // a strings.Builder does not fail
	found := false
	for goroutine := range strings.SplitSeq(dump.String(), "\n\n") {
		header, _, _ := strings.Cut(goroutine, "\n")
		if !strings.Contains(header, "synctest bubble") {
			continue
		}
		if !strings.Contains(goroutine, "(*ConcurrencyLimitScheduler).periodicGranter") {
			return false
		}
		found = true
	}
	return found
}

// fullAtWAL is a file system that has no space for a new WAL.
type fullAtWAL struct{ vfs.FS }

func (fs fullAtWAL) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".log") {
		return nil, syscall.ENOSPC
	}
	return fs.FS.Create(name, category)
}

func TestOnlyAFailedOpenMayLeakAGoroutine(t *testing.T) {
	stalls.InSubprocess(t, func() {
		reportsLeak := func(fs vfs.FS) (reported bool) {
			defer func() { reported = recover() != nil }()
			inVirtualTime(t, new(runLog), func(t *testing.T) {
				_, err := pebble.Open("db", &pebble.Options{FS: fs})
				t.Log("open:", err)
			})
			return false
		}
		if reportsLeak(fullAtWAL{vfs.NewMem()}) {
			t.Error("a database that failed to open is reported as a leak")
		}
		if !onlySchedulersRemain() {
			t.Error("Pebble stopped its scheduler after a failed Open; remove the exception")
		}
		if !reportsLeak(vfs.NewMem()) {
			t.Error("a database that was not closed is not reported as a leak")
		}
	})
}
