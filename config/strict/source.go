package strict

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/textfile"
)

const (
	// maxIncludeDepth is the maximum nesting depth of includes.
	maxIncludeDepth = 8
	// maxFiles is the maximum number of files in a configuration.
	maxFiles = 10_000
	// includeKey includes other files, either as the only key of a list entry or at the top level of a file.
	includeKey = "include"
)

// Tree is a configuration with its includes expanded.
type Tree struct {
	// Root is the top-level mapping, or nil if the file is empty.
	Root *yaml.Node
	// Files lists the files that were read, starting with the main file.
	Files []string
	// Warnings holds warnings about include patterns whose directory does not exist.
	Warnings []Finding
}

// includedFile is a file that is being read, linked to the file that includes it.
type includedFile struct {
	path, realPath string
	parent         *includedFile
}

// includeReader reads the files of one configuration.
type includeReader struct {
	*Decoder
	tree Tree
}

// ReadTree parses text, the content of d.File, and all files that it includes. It records errors and the source
// file of each YAML node in d.
func ReadTree(d *Decoder, text []byte) *Tree {
	r := includeReader{Decoder: d}
	r.tree.Root = r.parseDocument(newIncludedFile(d.File, nil), text)
	return &r.tree
}

// newIncludedFile returns a file with its symbolic links resolved, for detecting include cycles.
func newIncludedFile(path string, parent *includedFile) *includedFile {
	real, err := filepath.EvalSymlinks(path)
	if err == nil {
		real, err = filepath.Abs(real)
	}
	if err != nil {
		real = path
	}
	return &includedFile{path: path, realPath: real, parent: parent}
}

// parseDocument parses a file's text and expands its includes. It returns nil if the file is empty or cannot
// be parsed.
func (r *includeReader) parseDocument(f *includedFile, text []byte) *yaml.Node {
	r.tree.Files = append(r.tree.Files, f.path)
	top := ""
	if f.parent != nil {
		top = f.path
	}
	if encodingErrs := textfile.EncodingErrors(text, ""); len(encodingErrs) > 0 {
		for _, x := range encodingErrs {
			r.AddError(Position{File: top, Line: x.Line, Column: 1}, x.Message, "")
		}
		return nil
	}
	text = textfile.NormalizeUnquotedSpaces(text)
	doc, err := parseYAML(r.Memo, text)
	if err != nil {
		m := FindSyntaxError(text, err)
		m.File = top
		r.AddError(m.Position, "invalid YAML: "+m.Message, m.Hint)
		return nil
	}
	root := doc.root
	if root == nil {
		return nil
	}
	if doc.second != nil {
		r.recordSourceFile(doc.second, top)
		r.AddError(r.PositionOf(doc.second), "the file contains more than one YAML document", "remove the --- separator")
	} else if doc.continues {
		r.AddError(Position{File: top, Line: endOfDocument(text, root), Column: 1}, "the file continues after the end of the YAML document",
			`remove the "..." or "---" line, and start all top-level keys in the same column`)
	}
	r.recordSourceFile(root, top)
	r.expandListIncludes(root, f)
	r.expandSectionIncludes(root, f)
	return root
}

// endOfDocument returns the line of the marker that ends the document root, or else the line of its last value.
func endOfDocument(text []byte, root *yaml.Node) int {
	for len(root.Content) > 0 {
		root = root.Content[len(root.Content)-1]
	}
	for i, line := range strings.Split(string(text), "\n") {
		if i >= root.Line && (strings.HasPrefix(line, "...") || strings.HasPrefix(line, "---")) {
			return i + 1
		}
	}
	return root.Line
}

// recordSourceFile records path as the source of n and all its descendants.
func (r *includeReader) recordSourceFile(n *yaml.Node, path string) {
	if path == "" {
		return
	}
	r.Files[n] = path
	for _, child := range n.Content {
		r.recordSourceFile(child, path)
	}
}

// expandListIncludes replaces each include entry in a list with the entries of the included files.
func (r *includeReader) expandListIncludes(n *yaml.Node, f *includedFile) {
	if n.Kind != yaml.SequenceNode {
		for _, child := range n.Content {
			r.expandListIncludes(child, f)
		}
		return
	}
	for i := 0; i < len(n.Content); i++ {
		entry := n.Content[i]
		includeIndex := -1
		if entry.Kind == yaml.MappingNode {
			includeIndex = keyIndex(entry, includeKey)
		}
		switch {
		case includeIndex < 0:
			r.expandListIncludes(entry, f)
			continue
		case len(entry.Content) > 2:
			r.AddError(r.PositionOf(entry.Content[includeIndex]), "\"include\" must be the only key in its list entry",
				"move the other keys to a separate list entry")
			entry.Content = slices.Delete(entry.Content, includeIndex, includeIndex+2)
			continue
		}
		var includedEntries []*yaml.Node
		for _, included := range r.readIncludes(entry.Content[includeIndex+1], f) {
			switch {
			case included.Kind == yaml.SequenceNode:
				includedEntries = append(includedEntries, included.Content...)
			case included.Tag != "!!null":
				r.AddError(r.PositionOf(included), "this included file must contain a list",
					"the file is included in the list at "+r.location(entry)+`, so start each entry with "- "`)
			}
		}
		n.Content = slices.Replace(n.Content, i, i+1, includedEntries...)
		i += len(includedEntries) - 1
	}
}

// expandSectionIncludes adds the top-level sections of the included files to root.
func (r *includeReader) expandSectionIncludes(root *yaml.Node, f *includedFile) {
	if root.Kind != yaml.MappingNode {
		return
	}
	includeIndex := keyIndex(root, includeKey)
	if includeIndex < 0 {
		return
	}
	patterns := root.Content[includeIndex+1]
	root.Content = slices.Delete(root.Content, includeIndex, includeIndex+2)
	for _, included := range r.readIncludes(patterns, f) {
		if included.Kind != yaml.MappingNode {
			if included.Tag != "!!null" {
				r.AddError(r.PositionOf(included), "this included file must contain top-level sections",
					"the file is included at the top level at "+r.location(patterns)+` (to include list entries, put "- include: …" in that list)`)
			}
			continue
		}
		for i := 0; i+1 < len(included.Content); i += 2 {
			name := included.Content[i]
			if existingIndex := keyIndex(root, name.Value); existingIndex >= 0 && r.Files[root.Content[existingIndex]] != r.Files[name] {
				r.AddError(r.PositionOf(name), "the section "+strconv.Quote(name.Value)+" is already defined at "+r.location(root.Content[existingIndex]),
					`define each section in one file, and use "- include: …" to add list entries from other files`)
				continue
			}
			root.Content = append(root.Content, name, included.Content[i+1])
		}
	}
}

// keyIndex returns the index of a key in a mapping's Content, or -1.
func keyIndex(n *yaml.Node, name string) int {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == name {
			return i
		}
	}
	return -1
}

// location returns the position of a node as file:line.
func (r *includeReader) location(n *yaml.Node) string {
	p := r.PositionOf(n)
	if p.File == "" {
		p.File = r.File
	}
	return p.File + ":" + strconv.Itoa(p.Line)
}

// readIncludes parses the files that match a pattern or a list of patterns, and returns their root nodes.
func (r *includeReader) readIncludes(n *yaml.Node, f *includedFile) (roots []*yaml.Node) {
	patterns := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		patterns = n.Content
	}
	for _, pattern := range patterns {
		for _, path := range r.matchingFiles(pattern, f) {
			if root := r.readIncludedFile(pattern, newIncludedFile(path, f)); root != nil {
				roots = append(roots, root)
			}
		}
	}
	return roots
}

// readIncludedFile parses one included file. It reports cycles, exceeded limits and read errors at the node
// by.
func (r *includeReader) readIncludedFile(includeNode *yaml.Node, f *includedFile) *yaml.Node {
	depth := 0
	for x := f.parent; x != nil; x = x.parent {
		if x.realPath == f.realPath {
			r.AddError(r.PositionOf(includeNode), f.path+" includes itself", "the include chain is "+includeChain(f))
			return nil
		}
		depth++
	}
	if depth > maxIncludeDepth || len(r.tree.Files) >= maxFiles {
		r.AddError(r.PositionOf(includeNode), fmt.Sprintf("too many includes: the limits are %d levels of nesting and %d files", maxIncludeDepth, maxFiles), "")
		return nil
	}
	info, err := os.Stat(f.path)
	if err == nil && !info.Mode().IsRegular() {
		err = errors.New("not a regular file")
	}
	var text []byte
	if err == nil {
		text, err = textfile.Read(f.path)
	}
	if err != nil {
		r.AddError(r.PositionOf(includeNode), "cannot read "+f.path, errorWithoutPath(err)+" (relative paths start at the including file's directory)")
		return nil
	}
	return r.parseDocument(f, text)
}

// includeChain returns the comma-separated paths that lead from the main file to f.
func includeChain(f *includedFile) string {
	if f.parent == nil {
		return f.path
	}
	return includeChain(f.parent) + ", " + f.path
}

// errorWithoutPath returns an error's message without the file name.
func errorWithoutPath(err error) string {
	if path, ok := errors.AsType[*os.PathError](err); ok {
		return path.Err.Error()
	}
	return err.Error()
}

// matchingFiles returns the sorted paths that match an include pattern. A pattern without wildcards is returned as a
// single path. Wildcards match no directories, and hidden files only if the pattern starts with a dot. Errors are
// recorded in r.
func (r *includeReader) matchingFiles(n *yaml.Node, f *includedFile) []string {
	r.Positions[includeKey] = r.PositionOf(n)
	pattern, ok := r.ScalarText(n, includeKey)
	if !ok {
		return nil
	}
	if pattern == "" {
		r.AddError(r.PositionOf(n), "\"include\" has no file name", "for example: include: rules/*.yaml")
		return nil
	}
	dir := filepath.Dir(f.path)
	if !strings.ContainsAny(pattern, "*?[") {
		if !filepath.IsAbs(pattern) {
			pattern = filepath.Join(dir, pattern)
		}
		return []string{pattern}
	}
	if !filepath.IsAbs(pattern) {
		pattern = filepath.Join(escapeGlob(dir), pattern)
	}
	found, err := filepath.Glob(pattern)
	if err != nil {
		r.AddError(r.PositionOf(n), strconv.Quote(n.Value)+" is not a valid glob pattern",
			"the wildcards are * (any characters), ? (one character) and [ab] (one of those listed)")
		return nil
	}
	matchesHidden := strings.HasPrefix(filepath.Base(pattern), ".")
	found = slices.DeleteFunc(found, func(path string) bool {
		info, err := os.Stat(path)
		return (!matchesHidden && strings.HasPrefix(filepath.Base(path), ".")) || (err == nil && info.IsDir())
	})
	if len(found) == 0 {
		r.explainNoMatch(n, filepath.Dir(pattern))
	}
	slices.Sort(found)
	return found
}

// explainNoMatch is called when a pattern matches no files. It warns if the directory is missing, and records
// an error if it is unreadable.
func (r *includeReader) explainNoMatch(n *yaml.Node, dir string) {
	dir = strings.NewReplacer(`\\`, `\`, `\`, "").Replace(dir)
	_, err := os.ReadDir(dir)
	if err == nil || strings.ContainsAny(dir, "*?[") {
		return
	}
	if errors.Is(err, os.ErrNotExist) {
		r.tree.Warnings = append(r.tree.Warnings,
			Warningf(r.location(n), "the include pattern %s matches no files because the directory %s does not exist", n.Value, dir))
	} else {
		r.AddError(r.PositionOf(n), "cannot read the directory "+dir, errorWithoutPath(err))
	}
}

// escapeGlob escapes the glob metacharacters in name.
func escapeGlob(name string) string {
	return strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`).Replace(name)
}
