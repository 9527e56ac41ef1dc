//go:build !linux || race

package sockio

import "syscall"

// The race detector learns from package syscall that a write happens before the read of its data.

func read(fd uintptr, b []byte) (int, error)  { return syscall.Read(int(fd), b) }
func write(fd uintptr, b []byte) (int, error) { return syscall.Write(int(fd), b) }
