package importcmd

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"quorumta/config"
	"quorumta/internal/textfile"
)

// section is the text of a top-level key of a configuration, with the comments that precede it. The text before the
// first key is a section without a key.
type section struct {
	key, text string
	// file and line locate the start of the text.
	file string
	line int
}

// sections is a configuration, or a part of one.
type sections []section

// readSections splits a configuration file at its top-level keys. It reformats one whose keys do not start in the first
// column.
func readSections(path string) (sections, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	text = textfile.NormalizeUnquotedSpaces(text)
	root, err := parseRoot(text)
	if err == nil && (root.Style == yaml.FlowStyle || root.Column != 1) {
		root.Style = 0
		text, err = config.MarshalYAML(root)
		if err == nil {
			root, err = parseRoot(text)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	lines := strings.Split(strings.TrimSuffix(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n"), "\n")
	if i := slices.Index(lines, "..."); i >= 0 { // it would end a document that this one becomes part of
		lines = lines[:i]
	}
	var all sections
	key := ""
	begin := 0
	keys := config.Schema()
	add := func(end int) {
		if end > begin {
			all = append(all, section{key, strings.Join(lines[begin:end], "\n") + "\n", path, begin + 1})
		}
	}
	for i := 0; i < len(root.Content); i += 2 {
		end := min(root.Content[i].Line-1, len(lines))
		// The comments directly above a key belong to its section.
		for i > 0 && end > begin && strings.HasPrefix(lines[end-1], "#") {
			end--
		}
		add(end)
		key = keys.StandardName("", root.Content[i].Value)
		begin = end
	}
	add(len(lines))
	return all, nil
}

// parseRoot returns the mapping at the top of a YAML document.
func parseRoot(text []byte) (*yaml.Node, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return nil, err
	}
	if len(doc.Content) == 0 || doc.Content[0].Kind != yaml.MappingNode {
		return nil, errors.New("the file contains no settings")
	}
	return doc.Content[0], nil
}

// only returns the sections with one of the keys.
func (all sections) only(keys ...string) sections {
	return slices.DeleteFunc(slices.Clone(all), func(s section) bool { return !slices.Contains(keys, s.key) })
}

// without returns the sections with none of the keys.
func (all sections) without(keys ...string) sections {
	return slices.DeleteFunc(slices.Clone(all), func(s section) bool { return slices.Contains(keys, s.key) })
}

// String returns the text of the sections.
func (all sections) String() string {
	var b strings.Builder
	for _, s := range all {
		b.WriteString(s.text)
	}
	return b.String()
}

// replacePath replaces a path wherever it is not just the start of a longer one.
func (all sections) replacePath(from, to string) {
	pattern := regexp.MustCompile(regexp.QuoteMeta(from) + `([\s"',}\]])`)
	for i := range all {
		all[i].text = pattern.ReplaceAllString(all[i].text, strings.ReplaceAll(to, "$", "$$")+"$1")
	}
}

// relocate changes the positions in messages about the file at path, which holds the sections, to those in the
// files that the sections came from.
func (all sections) relocate(messages, path string) string {
	return regexp.MustCompile(regexp.QuoteMeta(path)+`:\d+`).ReplaceAllStringFunc(messages, func(position string) string {
		line, _ := strconv.Atoi(position[len(path)+1:]) // the pattern admits only digits
		for _, s := range all {
			n := strings.Count(s.text, "\n")
			if line <= n {
				return s.file + ":" + strconv.Itoa(s.line+line-1)
			}
			line -= n
		}
		return position
	})
}
