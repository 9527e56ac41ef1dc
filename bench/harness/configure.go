package harness

import (
	"regexp"
	"strings"
)

// AddSettings adds settings to a generated configuration. "SECTION.KEY: VALUE" is inserted at the start of an
// existing section. Any other line is appended.
func AddSettings(config []byte, settings ...string) []byte {
	for _, line := range settings {
		section, setting, ok := strings.Cut(line, ".")
		if at := sectionStart(config, section); ok && at >= 0 {
			config = insert(config, at, "  "+setting+"\n")
			continue
		}
		config = insert(config, len(config), "\n"+line+"\n")
	}
	return config
}

// PrependRouter inserts a router, given as a YAML flow mapping, before all others.
func PrependRouter(config []byte, router string) []byte {
	at := sectionStart(config, "routers")
	if at < 0 {
		return AddSettings(config, "routers:", "  - "+router)
	}
	return insert(config, at, "  - "+router+"\n")
}

// sectionStart returns the offset after the line that opens a block-style section, or -1 if there is none. The
// line may end in a comment.
func sectionStart(config []byte, section string) int {
	found := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(section) + `:[ \t]*(#.*)?\n`).FindIndex(config)
	if found == nil {
		return -1
	}
	return found[1]
}

// insert returns a copy of text with what inserted at offset at.
func insert(text []byte, at int, insertion string) []byte {
	return append(append(append([]byte(nil), text[:at]...), insertion...), text[at:]...)
}
