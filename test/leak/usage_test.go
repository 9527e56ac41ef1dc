package leak

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/google/pprof/profile"
)

// sampleBytes is the mean number of allocated bytes between two samples of the heap profile.
const sampleBytes = 1024

// modulePrefix starts the names of our functions.
var modulePrefix = strings.TrimSuffix(reflect.TypeFor[relay]().PkgPath(), "test/leak")

// resource is something that can leak.
type resource string

const (
	liveBytes   resource = "live bytes"
	goroutines  resource = "goroutines"
	descriptors resource = "file descriptors"
)

// account is the use of a resource by one function, or for one kind of file. A leak of a few bytes would disappear
// in the total.
type account struct {
	resource resource
	owner    string
}

// usage holds the amount of each account.
type usage map[account]int64

// measure returns the node's usage.
func (r *relay) measure() usage {
	u := usage{}
	r.profile("heap") // each profile forces a collection, and it takes two to empty a sync.Pool
	heap := r.profile("heap")
	inUse := slices.IndexFunc(heap.SampleType, func(t *profile.ValueType) bool { return t.Type == "inuse_space" })
	for _, s := range heap.Sample {
		if s.Value[inUse] > 0 {
			u[account{liveBytes, owner(s)}] += s.Value[inUse]
		}
	}
	for _, s := range r.profile("goroutine").Sample {
		u[account{goroutines, owner(s)}] += s.Value[0]
	}
	dir := fmt.Sprintf("/proc/%d/fd/", r.PID())
	entries, err := os.ReadDir(dir)
	must(r.t, err)
	for _, entry := range entries {
		target, err := os.Readlink(dir + entry.Name())
		isCached := strings.HasSuffix(target, ".sst") || strings.HasSuffix(target, ".blob") // Pebble limits these
		if err == nil && !isCached {
			u[account{descriptors, fileKind(target)}]++
		}
	}
	return u
}

// fileKind returns "socket", "pipe" or the like for the target of a descriptor, or else its directory.
func fileKind(target string) string {
	return target[:max(0, strings.LastIndexAny(target, ":/"))]
}

// profile returns one of the node's profiles.
func (r *relay) profile(kind string) *profile.Profile {
	path := r.t.TempDir() + "/profile"
	r.command("cluster", "profile", path, "--type", kind)
	data, err := os.ReadFile(path)
	must(r.t, err)
	p, err := profile.ParseData(data)
	must(r.t, err)
	return p
}

// owner returns the innermost function of our module in a sample's stack, or else the outermost function.
func owner(s *profile.Sample) (function string) {
	for _, location := range s.Location {
		for _, line := range location.Line {
			function = line.Function.Name
			if name, ours := strings.CutPrefix(function, modulePrefix); ours {
				return name
			}
		}
	}
	return function
}
