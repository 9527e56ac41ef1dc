package importcmd

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/schema"
	"quorumta/config/store"
	"quorumta/config/value"
	"quorumta/internal/textfile"
	"quorumta/node/sandbox"
	"quorumta/toolchain/compile"
)

var (
	// identityKeys lists the top-level keys that always stay as the real node has them.
	identityKeys = []string{"node", "user", "data", "cluster", "admin", "encryption"}
	// operatingKeys lists those that stay unless they were edited in the converted configuration.
	operatingKeys = []string{"web", "api", "keep", "log", "alerts", "next_hop_check", "shared"}
	// certificateKeys lists those that stay unless the converted configuration has a certificate of its own.
	certificateKeys = []string{"tls", "certificates", "acme"}
)

// configuration is a configuration file, both decoded and as text. It need not be valid.
type configuration struct {
	*config.File
	sections sections
}

// readConfiguration reads the file at path.
func readConfiguration(path string) (c configuration, err error) {
	text, err := textfile.Read(path)
	if err != nil {
		return c, err
	}
	c.File, err = config.Decode(text, path, config.Options{})
	if err != nil {
		return c, err
	}
	c.sections, err = readSections(path)
	return c, err
}

// allSections returns the sections of the file and of those that it includes at the top level.
func (c configuration) allSections() sections {
	all := slices.Clone(c.sections)
	for _, path := range c.Files()[1:] {
		included, _ := readSections(path) // it fails for a file with the items of a list
		all = append(all, included...)
	}
	return all.without("", "include")
}

// mergedConfig is a converted configuration with the identity of the real node.
type mergedConfig struct {
	sections
	imported, node configuration
	// trialDir is the directory of the node for which the configuration was imported, or "" if there is no other node.
	trialDir string
	// keptKeys lists the keys that come from the node.
	keptKeys []string
	// copies lists the files that were copied to the node's directory, and pinned the listeners that only it opens.
	copies          []store.ImportedTable
	pinnedListeners []string
	// droppedExceptions lists the routers that were removed from next_hop_check.except.
	droppedExceptions []string
}

// newMergedConfig merges two configurations. The node's certificate and sendmail socket replace those of the trial node.
func newMergedConfig(imported, node configuration) *mergedConfig {
	m := &mergedConfig{imported: imported, node: node, keptKeys: slices.Clone(identityKeys)}
	if len(node.Cluster.Members) > 1 {
		m.keptKeys = append(m.keptKeys, "hostname")
	}
	identity := slices.Clone(m.keptKeys)
	nodeDir := filepath.Dir(node.Path())
	// A CA file outside the real node's directory shows where the trial node is.
	for _, n := range imported.FileRefs() {
		if n.Key == "cluster.tls.ca" && filepath.IsAbs(n.ConfiguredPath) && n.Path != node.Cluster.TLS.CA && !sandbox.IsBelow(nodeDir, filepath.Dir(n.Path)) {
			m.trialDir = filepath.Dir(n.Path)
		}
	}
	var generated sections
	if m.trialDir != "" {
		generated, _ = readSections(filepath.Join(m.trialDir, "quorumta.yaml")) // without it, every section counts as edited
	}
	importedSections := imported.allSections()
	nodeSections := node.allSections()
	// Keep the node's section unless the imported one was edited after it was generated.
	for _, key := range operatingKeys {
		if text := strings.TrimSpace(importedSections.only(key).String()); len(nodeSections.only(key)) > 0 &&
			(text == "" || text == strings.TrimSpace(generated.only(key).String())) {
			m.keptKeys = append(m.keptKeys, key)
		}
	}
	for _, key := range certificateKeys {
		if len(nodeSections.only(key)) > 0 && m.keepsCertificateSection(key) {
			m.keptKeys = append(m.keptKeys, key)
		}
	}
	rest := imported.sections.without(m.keptKeys...)
	if m.trialDir != "" {
		socket := defaultSendmailSocket
		drop := value.DropDir
		if l := localListener(node.File); l != nil {
			socket = l.Address
			drop = l.DropDir()
		} else if len(node.Cluster.Members) > 1 && strings.HasPrefix(node.Cluster.Listen, "127.") { // the nodes share a machine
			socket = filepath.Join(nodeDir, trialSocket)
			drop = filepath.Join(nodeDir, trialDrop)
		}
		rest.replacePath(filepath.Join(m.trialDir, trialSocket), socket)
		rest.replacePath(filepath.Join(m.trialDir, trialDrop), drop)
		rest.replacePath(filepath.Join(m.trialDir, "mx.pem"), cmp.Or(node.TLS.Cert, filepath.Join(nodeDir, "mx.pem")))
		rest.replacePath(filepath.Join(m.trialDir, "mx.key"), cmp.Or(node.TLS.Key, filepath.Join(nodeDir, "mx.key")))
	}
	// These go in the same place whatever their origin, so that a second run changes nothing.
	last := slices.Concat(certificateKeys, operatingKeys)
	m.sections = slices.Concat(rest.only(""), nodeSections.only(identity...), rest.without("").without(last...)) // "import compare" reads the first line
	for _, key := range last {
		m.sections = append(m.sections, slices.Concat(nodeSections.only(m.keptKeys...), rest).only(key)...)
	}
	return m
}

// problems returns a message for each way in which f, the decoded merge, is not what was tested or would depend on
// the trial node.
func (m *mergedConfig) problems(f *config.File) (lines []string) {
	identity := func(f *config.File) config.File {
		return config.File{Node: f.Node, User: f.User, DataDir: f.DataDir, Cluster: f.Cluster, Admin: f.Admin, Encryption: f.Encryption}
	}
	if !reflect.DeepEqual(identity(f), identity(m.node.File)) {
		return []string{"the node's own settings would change; write " + strings.Join(identityKeys, ", ") + " directly at the top level of " + m.node.Path()}
	}
	refs := f.FileRefs()
	for _, n := range append(slices.Clone(refs), f.IndirectFileRefs()...) {
		if m.trialDir != "" && sandbox.IsBelow(n.Path, m.trialDir) {
			lines = append(lines, fmt.Sprintf("%s: %s belongs to the trial node; copy it to %s, and change its path in %s",
				n.Key, n.Path, filepath.Dir(f.Path()), m.imported.Path()))
		}
		origin := m.imported
		if slices.Contains(m.keptKeys, sectionOf(n.Key)) {
			origin = m.node
		}
		for _, before := range origin.FileRefs() {
			if before.Key == n.Key && before.ConfiguredPath == n.ConfiguredPath && before.Path != n.Path {
				files, _ := before.Files() // the check reports a directory that cannot be listed
				lines = append(lines, missingCopies(n.Key, files, before.Path, n.Path)...)
			}
		}
	}
	// Files lists the main file first, and then the included ones.
	tested := m.imported.Files()[1:]
	moved := slices.DeleteFunc(slices.Clone(tested), func(path string) bool { return slices.Contains(f.Files(), path) })
	lines = append(lines, missingCopies("include", moved, filepath.Dir(m.imported.Path()), filepath.Dir(f.Path()))...)
	if included := f.Files()[1:]; len(included) > len(tested) {
		lines = append(lines, "include: the patterns match more files in the node's directory than they did in the trial: "+strings.Join(included, ", "))
	}
	return slices.Compact(lines)
}

// missingCopies returns a message for each of the files at or below from that has no identical copy in the same place
// relative to to.
func missingCopies(key string, files []string, from, to string) (lines []string) {
	for _, file := range files {
		relative, _ := filepath.Rel(from, file) // both are absolute
		target := filepath.Join(to, relative)
		tested, err := os.ReadFile(file)
		if installed, readErr := os.ReadFile(target); err != nil || readErr != nil || !bytes.Equal(tested, installed) {
			lines = append(lines, fmt.Sprintf("%s: the node would read %s, which is missing or differs; copy %s there, or name it by an absolute path", key, target, file))
		}
	}
	return lines
}

// describeChanges returns the lines that tell what has been adapted, and what remains to be done. f is the
// installed configuration.
func (m *mergedConfig) describeChanges(f *config.File) (text string) {
	if m.droppedExceptions != nil {
		text += "These routers no longer exist, and were removed from next_hop_check.except: " + strings.Join(m.droppedExceptions, ", ") + "\n"
	}
	if localListener(m.node.File) != nil && localListener(m.imported.File) == nil {
		text += "The sendmail command will not work until you restore the original's listener for it.\n"
	}
	for _, c := range m.copies {
		text += fmt.Sprintf("Copied %s to %s; from now on, edit the copy.\n", c.Source, filepath.Join(filepath.Dir(f.Path()), c.Name))
	}
	if m.pinnedListeners != nil {
		text += "Only this node opens these listeners, because they name its address: " + strings.Join(m.pinnedListeners, ", ") + "\n"
	}
	if files := unsharedFiles(f); files != nil {
		text += "These files are not sent to other nodes, so install them on each: " + strings.Join(files, ", ") + "\n"
	}
	if files := oldServerFiles(f); files != nil {
		text += "Do not purge the old server's packages, which may delete files that the node reads: " + strings.Join(files, ", ") + "\n"
	}
	if len(m.node.Cluster.Members) > 1 && !f.SharesSection("listeners") {
		text += "The other nodes keep their own listeners.\n"
	}
	if len(m.node.Cluster.Members) > 1 && f.TLS.Cert != m.node.TLS.Cert {
		text += "The other nodes keep their own certificates. On each, install " + f.TLS.Cert + " and its key, copy the section tls and restart the node.\n"
	}
	if readsAccounts(f) {
		text += "In a cluster, " + accountsAdvice + ".\n"
	}
	return text + socketWarnings(f)
}

// socketWarnings returns a line for each service of f whose socket is missing. That is no error, since the service may
// not have started yet.
func socketWarnings(f *config.File) (text string) {
	for _, n := range slices.Concat(compile.FileRefs(f), f.IndirectFileRefs()) {
		if n.Kind != schema.Socket {
			continue
		}
		if info, err := os.Stat(n.Path); errors.Is(err, fs.ErrNotExist) || (err == nil && info.Mode().Type() != fs.ModeSocket) {
			text += fmt.Sprintf("Warning: %s: there is no socket at %s. Start its service or correct the path; until then, it cannot check logins or handle mail.\n", n.Key, n.Path)
		}
	}
	return text
}

// unsharedFiles returns the files that the cluster-wide settings of f name by absolute paths.
func unsharedFiles(f *config.File) (paths []string) {
	for _, n := range compile.FileRefs(f) {
		isInput := n.Kind == schema.File || n.Kind == schema.Directory
		if isInput && !n.NodeSpecific && n.Key != "include" && filepath.IsAbs(n.ConfiguredPath) && !slices.Contains(systemFiles, n.Path) {
			paths = append(paths, n.Path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// oldServerFiles returns the files of f that are in the configuration directories of Postfix, Exim and Sendmail.
func oldServerFiles(f *config.File) (paths []string) {
	for _, n := range slices.Concat(compile.FileRefs(f), f.IndirectFileRefs()) {
		if sandbox.IsBelow(n.Path, "/etc/postfix", "/etc/exim", "/etc/exim4", "/etc/email-addresses", "/etc/mail") {
			paths = append(paths, n.Path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}
