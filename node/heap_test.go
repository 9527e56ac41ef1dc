package node

import (
	"bufio"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"unsafe"
)

// TestHeapUsesHugePages checks that memory allocated after adviseHugeHeap is advised for huge pages.
func TestHeapUsesHugePages(t *testing.T) {
	if err := adviseHugeHeap(64 << 20); err != nil {
		t.Skip("the kernel has no huge pages:", err)
	}
	later := make([]byte, 8<<20) // the slice may start in free pages just before that range
	if flags := flagsAt(t, uintptr(unsafe.Pointer(&later[len(later)-1]))); !strings.Contains(flags+" ", " hg ") {
		t.Errorf("memory allocated after Heap has flags %q, want hg", flags)
	}
}

func TestHeapDoesNotBecomeResident(t *testing.T) {
	const size = 1 << 30
	// Leave used memory free at the end of the heap. The first allocation makes room for small objects below it.
	for _, n := range []int{16 << 20, 128 << 20} {
		runtime.KeepAlive(make([]byte, n))
		runtime.GC()
	}
	before := peakResidentBytes(t)
	if err := adviseHugeHeap(size); err != nil {
		t.Skip("the kernel has no huge pages:", err)
	}
	if grown := peakResidentBytes(t) - before; grown > size/2 {
		t.Errorf("Heap has made %d MiB resident", grown>>20)
	}
}

// peakResidentBytes returns the highest resident memory of this process so far.
func peakResidentBytes(t *testing.T) int {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	_, value, _ := strings.Cut(string(status), "VmHWM:")
	var kib int
	if _, err := fmt.Sscan(value, &kib); err != nil {
		t.Fatal(err)
	}
	return kib << 10
}

// flagsAt returns the VmFlags (proc(5)) of the mapping that contains an address.
func flagsAt(t *testing.T, address uintptr) string {
	t.Helper()
	f, err := os.Open("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	here := false
	for s := bufio.NewScanner(f); s.Scan(); {
		var from, to uintptr
		if n, _ := fmt.Sscanf(s.Text(), "%x-%x ", &from, &to); n == 2 {
			here = from <= address && address < to
		}
		if flags, ok := strings.CutPrefix(s.Text(), "VmFlags:"); ok && here {
			return flags
		}
	}
	t.Fatalf("no mapping contains %x", address)
	return ""
}
