package launch

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"
	"unsafe"
)

// What is allocated behind Heap lies where the kernel was asked for huge pages.
func TestHeap(t *testing.T) {
	if err := Heap(64 << 20); err != nil {
		t.Skip("the kernel has no huge pages:", err)
	}
	later := make([]byte, 8<<20) // it may begin in free pages just before those
	if flags := flagsAt(t, uintptr(unsafe.Pointer(&later[len(later)-1]))); !strings.Contains(flags+" ", " hg ") {
		t.Errorf("memory behind Heap has the flags %q, without hg", flags)
	}
}

// flagsAt are the flags of the mapping that has an address, as proc(5) names them.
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
	t.Fatalf("no mapping has %x", address)
	return ""
}
