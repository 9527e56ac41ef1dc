package inject

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// ClocksAvailable returns an error if SetClock cannot work on this machine.
func ClocksAvailable() error {
	if runtime.GOARCH != "amd64" || os.Geteuid() != 0 {
		return errors.New("shifting a process's clock requires amd64 and root")
	}
	return nil
}

// SetClock shifts the wall clock of one process by offset, in whole seconds, from the machine's. An offset of
// 0 restores it, and the monotonic clock is unaffected. It patches the process's copy of the vDSO, so it works
// for programs that read the clock there, as Go programs do.
func SetClock(pid int, offset time.Duration) error {
	from, to, err := findVDSO(pid)
	if err != nil {
		return err
	}
	memory, err := os.OpenFile("/proc/"+strconv.Itoa(pid)+"/mem", os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("open the memory of process %d: %w", pid, err)
	}
	defer memory.Close()
	image := make([]byte, to-from)
	if _, err := io.ReadFull(io.NewSectionReader(memory, from, to-from), image); err != nil {
		return fmt.Errorf("read the vDSO of process %d: %w", pid, err)
	}
	at, size, err := findClockGettime(image)
	if err != nil {
		return err
	}
	code := skewedClockCode(int64(offset / time.Second))
	if int(size) < len(code) {
		return fmt.Errorf("clock_gettime has %d bytes in this kernel's vDSO, %d are needed", size, len(code))
	}
	if _, err := memory.WriteAt(code, from+int64(at)); err != nil {
		return fmt.Errorf("write the vDSO of process %d: %w", pid, err)
	}
	return nil
}

// findVDSO returns the address range of a process's vDSO.
func findVDSO(pid int) (from, to int64, err error) {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/maps")
	if err != nil {
		return 0, 0, err
	}
	for line := range strings.Lines(string(text)) {
		if !strings.HasSuffix(strings.TrimSpace(line), "[vdso]") {
			continue
		}
		_, err := fmt.Sscanf(line, "%x-%x", &from, &to)
		return from, to, err
	}
	return 0, 0, fmt.Errorf("process %d has no vDSO", pid)
}

// findClockGettime returns the offset and size of clock_gettime in the vDSO's ELF image.
func findClockGettime(image []byte) (at, size uint64, err error) {
	f, err := elf.NewFile(bytes.NewReader(image))
	if err != nil {
		return 0, 0, fmt.Errorf("read the vDSO: %w", err)
	}
	symbols, err := f.DynamicSymbols()
	if err != nil {
		return 0, 0, fmt.Errorf("read the vDSO's symbols: %w", err)
	}
	for _, s := range symbols {
		if s.Name == "__vdso_clock_gettime" {
			return s.Value, s.Size, nil
		}
	}
	return 0, 0, errors.New("the vDSO has no __vdso_clock_gettime")
}

// skewedClockCode returns machine code for a clock_gettime that calls the kernel and adds seconds to
// CLOCK_REALTIME (0) and CLOCK_REALTIME_COARSE (5):
//
//	b8 e4 00 00 00   mov  eax, 228       SYS_clock_gettime
//	0f 05            syscall             edi: clock, rsi: result
//	85 ff            test edi, edi
//	74 05            jz   add
//	83 ff 05         cmp  edi, 5
//	75 0d            jne  end
//	48 b9 …          add: mov rcx, seconds
//	48 01 0e         add  [rsi], rcx
//	c3               end: ret
func skewedClockCode(seconds int64) []byte {
	code := []byte{0xb8, 228, 0, 0, 0, 0x0f, 0x05, 0x85, 0xff, 0x74, 0x05, 0x83, 0xff, 0x05, 0x75, 0x0d, 0x48, 0xb9}
	code = binary.LittleEndian.AppendUint64(code, uint64(seconds))
	return append(code, 0x48, 0x01, 0x0e, 0xc3)
}
