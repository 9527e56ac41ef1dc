package importcmd

import (
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/toolchain/compile"
)

// describeRemoved lists the settings of the original configuration that the installed one lacks or replaces. It names
// no values, which may be secret.
func describeRemoved(original, installed sections) (text string, err error) {
	var kept sections
	var dropped []string
	for _, s := range original.without(config.PushedFilesKey) {
		if len(installed.only(s.key)) > 0 {
			kept = append(kept, s)
		} else {
			dropped = append(dropped, s.key)
		}
	}
	if dropped != nil {
		text = "These sections of the original were removed: " + strings.Join(dropped, ", ") + "\n"
	}
	lost, err := lostSettings(kept, installed)
	if len(lost) == 0 {
		return text, err
	}
	// The keys of an entry share a line.
	var entries []string
	keys := map[string][]string{}
	for _, location := range lost {
		entry := location
		key := ""
		if end := strings.Index(location, "]."); end >= 0 {
			entry = location[:end+1]
			key = location[end+2:]
		}
		if keys[entry] == nil {
			entries = append(entries, entry)
		}
		keys[entry] = append(keys[entry], key)
	}
	text += "These settings of the original were removed or replaced:\n"
	for _, entry := range entries {
		list := strings.Join(slices.DeleteFunc(slices.Clone(keys[entry]), func(key string) bool { return key == "" || key == "name" }), ", ")
		switch {
		case list == "":
			text += "  " + entry + "\n"
		case slices.Contains(keys[entry], "name"):
			text += "  " + entry + ", with its " + list + "\n"
		default:
			text += "  in " + entry + ": " + list + "\n"
		}
	}
	return text, nil
}

// lostSettings returns the locations of the settings in before that after lacks, or in which it has another value.
func lostSettings(before, after sections) ([]string, error) {
	existing, _, err := compile.ChangedSettings([]byte(before.String()), nil)
	if err != nil {
		return nil, err
	}
	changed, _, err := compile.ChangedSettings([]byte(before.String()), []byte(after.String()))
	isChanged := map[compile.Setting]bool{}
	for _, s := range changed {
		isChanged[s] = true
	}
	return compile.SettingLocations(slices.DeleteFunc(existing, func(s compile.Setting) bool { return !isChanged[s] })), err
}
