package header

import (
	"strings"
	"unicode"
)

// FileExtension returns the lowercase text after the last dot of a file name. It ignores invisible characters, and
// the trailing characters that mail clients and file systems drop.
func FileExtension(name string) string {
	name = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) {
			return -1
		}
		return r
	}, name)
	name = strings.TrimRight(name, `/\."'<>|*?:,;`)
	name = name[strings.LastIndexAny(name, `/\`)+1:]
	_, extension, _ := strings.CutLast(name, ".")
	x, _, _ := strings.Cut(extension, ":") // an NTFS alternate data stream: "a.exe::$DATA"
	return strings.ToLower(x)
}
