package parts

import (
	"strings"
	"unicode"
)

// differing are the first names with each extension. A name that goes on behind a NUL ends
// there for some programs.
func differing(names []string) []string {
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

// extension is what follows the last dot of a file's name, in lower case. What programs leave
// out of a name, what stands at its end and systems do not keep, and what cannot be seen does
// not count.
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
	x, _, _ := strings.Cut(name[dot+1:], ":") // a stream of the file: "a.exe::$DATA"
	return strings.ToLower(x)
}
