package parts

import (
	"strings"
	"unicode"
)

// uniqueByExtension returns the first name with each extension, or a single "" if there are no names. It also
// considers names truncated at a NUL, as some programs do.
func uniqueByExtension(names []string) []string {
	var list []string
	there := map[string]bool{}
	for _, name := range names {
		short, _, cut := strings.Cut(name, "\x00")
		for _, name := range []string{name, short} {
			if x := extension(name); name != "" && !there[x] {
				there[x] = true
				list = append(list, name)
			}
			if !cut {
				break
			}
		}
	}
	if list == nil {
		return []string{""}
	}
	return list
}

// extension returns the lowercase text after the last dot of a file name. It ignores invisible characters, and
// the trailing characters that mail clients and file systems drop.
func extension(name string) string {
	name = strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) {
			return -1
		}
		return r
	}, name)
	name = strings.TrimRight(name, `/\."'<>|*?:,;`)
	name = name[strings.LastIndexAny(name, `/\`)+1:]
	dot := strings.LastIndexByte(name, '.')
	if dot < 0 {
		return ""
	}
	x, _, _ := strings.Cut(name[dot+1:], ":") // an NTFS alternate data stream: "a.exe::$DATA"
	return strings.ToLower(x)
}
