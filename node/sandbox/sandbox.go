package sandbox

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/internal/fileutil"
)

// Unit holds the settings of a systemd unit that restrict file access (systemd.exec(5)), by name. Each value is
// a list of words.
type Unit map[string][]string

// packagedUnit holds the restrictions of deploy/quorumta.service.
const packagedUnit = `StateDirectory=quorumta
LogsDirectory=quorumta
RuntimeDirectory=quorumta
ReadWritePaths=-/etc/quorumta -/var/spool/quorumta -/var/mail
ProtectSystem=strict
ProtectHome=yes
PrivateTmp=yes`

// PackagedUnit returns the sandbox that the package installs.
func PackagedUnit() Unit {
	s := Unit{}
	s.parse(packagedUnit)
	return s
}

// unitDirs lists the directories of systemd's units, in order of increasing precedence.
var unitDirs = []string{"/lib/systemd/system", "/usr/lib/systemd/system", "/run/systemd/system", "/etc/systemd/system"}

// stagingDir is the subdirectory of a node's directory in which a deployment validates files before it installs them.
const stagingDir = "staged"

// installedUnit returns the sandbox of quorumta.service with its drop-ins, and whether that unit starts a node
// from the directory of the configuration at path, or from the one for which it is staged.
func installedUnit(path string) (Unit, bool) {
	var unit []byte
	var names []string
	dropIns := map[string]string{}
	for _, dir := range unitDirs {
		if text, err := os.ReadFile(filepath.Join(dir, "quorumta.service")); err == nil {
			unit = text
		}
		files, _ := filepath.Glob(filepath.Join(dir, "quorumta.service.d", "*.conf")) // the pattern is valid
		for _, file := range files {
			names = append(names, filepath.Base(file))
			dropIns[filepath.Base(file)] = file
		}
	}
	s := Unit{}
	s.parse(string(unit))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		text, _ := os.ReadFile(dropIns[name]) // systemd also ignores one that it cannot read
		s.parse(string(text))
	}
	whole, err := filepath.Abs(path)
	return s, err == nil && slices.ContainsFunc(s["ExecStart"], func(word string) bool {
		dir := filepath.Dir(strings.TrimPrefix(word, "--config="))
		return filepath.Dir(whole) == dir || filepath.Dir(whole) == filepath.Join(dir, stagingDir)
	})
}

// parse adds the settings in the text of a unit file. An empty value resets a setting.
func (s Unit) parse(text string) {
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", " ")) {
		name, value, found := strings.Cut(line, "=")
		name = strings.TrimSpace(name)
		words := strings.Fields(strings.ReplaceAll(value, `"`, ""))
		if found && len(words) == 0 {
			delete(s, name)
		} else if found {
			s[name] = append(s[name], words...)
		}
	}
}

// value returns the last word of a setting, or "" if it is unset or false.
func (s Unit) value(name string) string {
	words := s[name]
	if len(words) == 0 || slices.Contains([]string{"no", "false", "off", "0"}, words[len(words)-1]) {
		return ""
	}
	return words[len(words)-1]
}

// covers reports whether path is at or below one of the paths of a setting, which are relative to base.
func (s Unit) covers(name, base, path string) bool {
	return slices.ContainsFunc(s[name], func(word string) bool {
		source, _, _ := strings.Cut(strings.TrimLeft(word, "-+"), ":")
		return IsBelow(path, filepath.Join(base, source))
	})
}

// IsBelow reports whether path is one of the directories, or is inside one.
func IsBelow(path string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/") })
}

// BlockedPath is a path that a sandbox keeps the node from using. Reason continues a sentence that starts with the path.
type BlockedPath struct {
	config.FileRef
	Reason string
}

// BlockedPaths returns those of refs that the sandbox hides or makes read-only, each path once.
func (s Unit) BlockedPaths(refs []config.FileRef) (all []BlockedPath) {
	for _, n := range refs {
		reason := s.blockReason(fileutil.ResolveSymlinks(n.Path), writtenDir(n))
		for _, dir := range parentDirs(n.Path) { // a symbolic link can be hidden, too
			if reason == "" && fileutil.ResolveSymlinks(n.Path) != n.Path && !IsBelow(fileutil.ResolveSymlinks(n.Path), dir) {
				reason = s.blockReason(dir, "")
			}
		}
		if reason != "" && !slices.ContainsFunc(all, func(b BlockedPath) bool { return b.Path == n.Path }) {
			all = append(all, BlockedPath{n, reason})
		}
	}
	return all
}

// writtenDir returns the directory in which the node writes for n, or "" if it only reads.
func writtenDir(n config.FileRef) string {
	switch {
	case n.Kind != schema.Output:
		return ""
	case n.Key == "log.to" || n.Key == "admin.socket" || n.Key == "admin.queue" || strings.HasSuffix(n.Key, ".address"):
		// These keys name a file or a socket. Other outputs are directories.
		return fileutil.ResolveSymlinks(filepath.Dir(n.Path))
	}
	return fileutil.ResolveSymlinks(n.Path)
}

// blockReason returns what keeps the node from reading path or, if dir is not empty, from writing it there, and the
// remedy. It returns "" if nothing does.
func (s Unit) blockReason(path, dir string) string {
	const remedy = `; use another path, or run "systemctl edit quorumta" and under [Service] set `
	write := dir != ""
	allow := "ReadWritePaths=-" + dir // without the dash, a missing path keeps the service from starting
	if _, err := os.Stat(dir); err != nil {
		allow += ", after creating that directory"
	}
	home := s.value("ProtectHome")
	writable := s.covers("ReadWritePaths", "/", path) || s.covers("StateDirectory", "/var/lib", path) ||
		s.covers("LogsDirectory", "/var/log", path) || s.covers("RuntimeDirectory", "/run", path) || s.covers("CacheDirectory", "/var/cache", path)
	inHome := IsBelow(path, "/home", "/root", "/run/user")
	switch {
	case s.covers("InaccessiblePaths", "/", path):
		return "is hidden from the systemd service by InaccessiblePaths; use another path"
	case s.covers("BindPaths", "/", path) || (!write && s.covers("BindReadOnlyPaths", "/", path)):
		return ""
	case inHome && home != "" && home != "read-only" && write:
		return "is hidden from the systemd service" + remedy + "ProtectHome=no and " + allow
	case inHome && home != "" && home != "read-only":
		return "is hidden from the systemd service" + remedy + "ProtectHome=read-only"
	case IsBelow(path, "/tmp", "/var/tmp") && s.value("PrivateTmp") != "":
		return "is hidden from the systemd service" + remedy + "PrivateTmp=no"
	case write && !writable && !IsBelow(path, "/dev") && (s.value("ProtectSystem") == "strict" || (inHome && home != "")):
		return "is read-only for the systemd service" + remedy + allow
	}
	return ""
}
