package launch

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"
	"unsafe"
)

// TestHeapUsesHugePages checks that memory allocated after Heap is advised for huge pages.
func TestHeapUsesHugePages(t *testing.T) {
	if err := Heap(64 << 20); err != nil {
		t.Skip("the kernel has no huge pages:", err)
	}
	later := make([]byte, 8<<20) // the slice may start in free pages just before that range
	if flags := flagsAt(t, uintptr(unsafe.Pointer(&later[len(later)-1]))); !strings.Contains(flags+" ", " hg ") {
		t.Errorf("memory allocated after Heap has flags %q, want hg", flags)
	}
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
