package config

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/config/value"
)

// SharesSection reports whether the key "shared" makes an otherwise node-specific top-level section cluster-wide.
func (f *File) SharesSection(section string) bool { return slices.Contains(f.SharedSections, section) }

// sharesKey is like SharesSection for the section that contains a key path.
func (f *File) sharesKey(path string) bool {
	section, _, _ := strings.Cut(listIndex.ReplaceAllString(path, ""), ".")
	return f.SharesSection(section)
}

// checkSharedSections validates the key "shared".
func (c *checker) checkSharedSections() {
	for i, name := range c.file.SharedSections {
		c.checkChoice(fmt.Sprintf("%s[%d]", sharedSectionsKey, i), name, shareableSections()...)
	}
}

// selectListeners removes the listeners that are only for other nodes.
func (f *File) selectListeners() {
	for i := range f.Listeners {
		f.listenerNames = append(f.listenerNames, f.Listeners[i].Name)
	}
	f.Listeners = slices.DeleteFunc(f.Listeners, f.skipsListener)
}

// ListenerNames returns the names of all listeners in the file, including those that only other nodes open.
func (f *File) ListenerNames() []string { return f.listenerNames }

// skipsListener reports whether a listener is only for other nodes.
func (f *File) skipsListener(l value.Listener) bool {
	return len(l.Nodes) > 0 && !slices.Contains(l.Nodes, f.Node)
}
