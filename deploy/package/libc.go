package main

import (
	"debug/elf"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// libcDependency returns the binary's dependency on glibc in the syntax of the package format, deb or rpm. It
// names the oldest version that has all imported symbols, and is "" if the binary imports none.
func libcDependency(program, format string) (string, error) {
	f, err := elf.Open(program)
	if err != nil {
		return "", err
	}
	defer f.Close()
	symbols, err := f.ImportedSymbols()
	if errors.Is(err, elf.ErrNoSymbols) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	newest := 0
	name := ""
	for _, s := range symbols {
		version, ok := strings.CutPrefix(s.Version, "GLIBC_2.")
		minor, _, _ := strings.Cut(version, ".")
		if n, err := strconv.Atoi(minor); ok && err == nil && n >= newest {
			newest = n
			name = "2." + minor
		}
	}
	switch {
	case name == "":
		return "", nil
	case format == "rpm":
		return fmt.Sprintf("libc.so.6(GLIBC_%s)(64bit)", name), nil
	}
	return fmt.Sprintf("libc6 (>= %s)", name), nil
}
