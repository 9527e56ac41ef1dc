package scope

import (
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/config/alias"
)

// Nodes exchange the shared configuration with legacy key names, because a member that has
// not been upgraded yet accepts no others. A final comment lists the keys that the
// administrator wrote with their standard names. Older versions ignore the comment, and
// this version uses it to restore those names in files and in output.
const renamedComment = "# Written with their legacy names, for older versions: "

var renamedLine = regexp.MustCompile(`(?m)^` + renamedComment + `(.*)$`)

// marshalPortable encodes a configuration in the form that all versions can read.
func marshalPortable(root *yaml.Node) ([]byte, error) {
	legacy, paths := alias.ToLegacy(root)
	text, err := marshal(legacy)
	if err != nil || len(paths) == 0 {
		return text, err
	}
	return append(text, renamedComment+strings.Join(paths, " ")+"\n"...), nil
}

// RenamedKeys returns the paths of the keys that were given their legacy names when a
// part's Text was encoded. Pass them to alias.ToStandard to restore the original names.
func RenamedKeys(text []byte) []string {
	if m := renamedLine.FindSubmatch(text); m != nil {
		return strings.Fields(string(m[1]))
	}
	return nil
}
