package config

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"

	"quorumta/config/strict"
	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
)

// Location identifies a running node to the commands on its machine.
type Location struct {
	// Node is "" if the node gets its name from the command line or from a variable that is not set.
	Node string
	// Socket is the path of the admin socket, or "" if it is disabled.
	Socket string
}

// Locate reads only node and admin.socket from a configuration, so that no other error in it blocks administration.
// It never guesses the socket, because the default may be that of another node.
// If the file is unreadable, empty or beyond repair, it uses the node's last accepted settings.
func Locate(path string) (Location, error) {
	var found Location
	text, err := textfile.Read(path)
	if err != nil {
		err = fmt.Errorf("cannot read the configuration: %w", err)
	} else {
		found, err = locate(text, path)
	}
	if err == nil && len(bytes.TrimSpace(text)) > 0 {
		return found, nil
	}
	name, _ := LastGoodPaths(path, "")
	if lastGood, failure := textfile.Read(name); failure == nil {
		return locate(lastGood, path)
	}
	return found, err
}

// locate returns the node name and the admin socket in text, the content of the file at path. If the file is invalid,
// it uses the sections that can be parsed.
func locate(text []byte, path string) (Location, error) {
	f, err := DecodeLeniently(nil, text, path, "")
	if err != nil {
		text = parsableLocationSections(text, path)
		f, _ = DecodeLeniently(nil, text, path, "")
	}
	if f == nil {
		return Location{}, err
	}
	// The real socket may have been lost to an error in the file, so report that error if there is one.
	if HasUnsetVariable(f.Admin.Socket) || (f.Admin.Socket == Defaults().Admin.Socket && !namesDefaultSocket(text, path)) {
		if _, err := LoadAny(path, ""); err != nil {
			return Location{}, err
		}
	}
	if !IsNodeName(f.Node) {
		f.Node = ""
	}
	return Location{Node: f.Node, Socket: f.Admin.Socket}, nil
}

// HasUnsetVariable reports whether a path in the result of DecodeLeniently depends on an environment variable that is not set.
func HasUnsetVariable(path string) bool { return strings.Contains(path, "/unset") }

// namesDefaultSocket reports whether a configuration that yields the default socket means it, and has not merely
// lost its own to an error.
func namesDefaultSocket(text []byte, path string) bool {
	absolute, _ := filepath.Abs(path) // Inspect has done the same
	if filepath.Dir(absolute) == "/etc/quorumta" || bytes.Contains(text, []byte(Defaults().Admin.Socket)) {
		return true
	}
	_, d, err := parse(Schema(), path)
	return err == nil && len(d.Errors) == 0
}

var (
	// locatingSection matches a top-level section that Locate needs, with its indented lines.
	locatingSection = lazyregexp.New(`(?m)^["']?(node|admin|include)["']? *:.*(\n([ \t\r#}-].*)?$)*`)
	// socketEntry captures the value of socket in an admin section.
	socketEntry = lazyregexp.New(`(?m)^[^#\n]*?\bsocket: +("[^"\n]*"|'[^'\n]*'|(?:\$\{[^}\n]*\}|[^\s,}])+)`)
)

// parsableLocationSections returns those of the sections that Locate needs which can be parsed on their own, from a file that
// cannot be parsed as a whole.
func parsableLocationSections(text []byte, path string) []byte {
	var salvaged []byte
	for _, match := range locatingSection.FindAllSubmatch(text, -1) {
		section := match[0]
		switch socket := socketEntry.FindSubmatch(section); {
		case string(match[1]) == "admin" && socket != nil:
			section = fmt.Appendf(nil, "admin:\n  socket: %s", socket[1])
		case string(match[1]) == "node":
			section, _, _ = bytes.Cut(section, []byte("\n"))
		}
		candidate := fmt.Appendf(nil, "%s%s\n", salvaged, section)
		d := newDecoder(Schema(), path)
		strict.ReadTree(d, candidate)
		if len(d.Errors) == 0 {
			salvaged = candidate
		}
	}
	return salvaged
}
