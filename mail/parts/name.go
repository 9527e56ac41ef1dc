package parts

import (
	"slices"
	"strings"

	"quorumta/mail/header"
)

// fileNames returns a name for each extension that the part with the header h may be opened with, or a single ""
// if it has no name.
func fileNames(h header.Header) []string {
	var names []string
	for _, split := range []header.SplitMode{header.SplitSemicolons, header.SplitWords} {
		var found []string
		for _, f := range h.All("Content-Disposition") {
			found = append(found, namesInField(split, f.Text(), "filename", "name")...)
		}
		for _, f := range h.All("Content-Type") {
			found = append(found, namesInField(split, f.Text(), "name", "filename")...)
		}
		// SplitWords shortens filename=report (1).pdf to "report", which must not count as a second file.
		named := slices.ContainsFunc(names, func(name string) bool { return name != "" })
		names = append(names, slices.DeleteFunc(found, func(name string) bool { return named && header.FileExtension(name) == "" })...)
	}
	return uniqueByExtension(names)
}

// namesInField returns all interpretations of the given parameters in a field value. Some mail clients decode
// encoded words before parsing parameters, and others afterward.
func namesInField(split header.SplitMode, value string, parameters ...string) []string {
	var names []string
	for _, text := range slices.Compact([]string{value, header.DecodeWords(value), header.DecodeWordsNarrow(value)}) {
		_, list := split.ParseParameters(strings.TrimSpace(text))
		for _, parameter := range parameters {
			for _, r := range header.ParameterVariants(list, parameter) {
				names = append(names, decodeName(r)...)
			}
		}
	}
	return names
}

// decodeName returns the possible UTF-8 forms of a file name. Encoded words and stray percent escapes are invalid
// here but common, and some mail clients decode them.
func decodeName(r header.ParameterVariant) []string {
	names := []string{header.DecodeWords(header.DecodeCharset(r.Charset, r.Text))}
	narrow := header.DecodeCharsetNarrow(r.Charset, r.Text)
	plain := header.DecodeWordsNarrow(narrow)
	for _, other := range []string{plain, header.DecodeWordsJoined(narrow), header.DecodePercent(plain)} {
		if other != names[0] {
			names = append(names, strings.ToValidUTF8(other, "?"))
		}
	}
	return names
}

// uniqueByExtension returns the first name with each extension, or a single "" if there are no names. It also
// considers names truncated at a NUL, as some programs do.
func uniqueByExtension(names []string) []string {
	var list []string
	seen := map[string]bool{}
	for _, name := range names {
		short, _, truncated := strings.Cut(name, "\x00")
		for _, name := range []string{name, short} {
			if x := header.FileExtension(name); name != "" && !seen[x] {
				seen[x] = true
				list = append(list, name)
			}
			if !truncated {
				break
			}
		}
	}
	if list == nil {
		return []string{""}
	}
	return list
}
