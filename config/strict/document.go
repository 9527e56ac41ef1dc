package strict

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"

	"go.yaml.in/yaml/v3"

	"quorumta/internal/memo"
)

// document is the YAML of one file.
type document struct {
	// root is nil if the file is empty, and second unless another document follows.
	root, second *yaml.Node
	// continues is set if invalid text follows root.
	continues bool
}

// ParseRoot returns the root of the first document in text, or nil if there is none. It does not expand includes. store
// may be nil.
func ParseRoot(store *memo.Store, text []byte) (*yaml.Node, error) {
	doc, err := parseYAML(store, text)
	return doc.root, err
}

// parseYAML parses the text of a file. The caller may modify the result.
func parseYAML(store *memo.Store, text []byte) (document, error) {
	shared, err := memo.CacheOf[memo.Digest, document](store).GetLarge(sha256.Sum256(text), func() (*document, error) { return decodeYAML(text) })
	if err != nil {
		return document{}, err
	}
	anchors := map[*yaml.Node]*yaml.Node{}
	return document{cloneNode(shared.root, anchors), cloneNode(shared.second, anchors), shared.continues}, nil
}

// decodeYAML implements parseYAML without the cache.
func decodeYAML(text []byte) (*document, error) {
	var first, second yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	if err := decoder.Decode(&first); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if len(first.Content) == 0 {
		return &document{}, nil
	}
	err := decoder.Decode(&second)
	if err == nil {
		return &document{root: first.Content[0], second: &second}, nil
	}
	return &document{root: first.Content[0], continues: !errors.Is(err, io.EOF)}, nil
}

// cloneNode returns a deep copy of n, which may be nil. anchors maps the nodes that aliases can name to their copies.
func cloneNode(n *yaml.Node, anchors map[*yaml.Node]*yaml.Node) *yaml.Node {
	if n == nil {
		return nil
	}
	c := new(*n)
	if n.Anchor != "" {
		anchors[n] = c
	}
	if n.Alias != nil {
		c.Alias = anchors[n.Alias] // an anchor precedes its aliases
	}
	if n.Content != nil {
		c.Content = make([]*yaml.Node, len(n.Content))
		for i, child := range n.Content {
			c.Content[i] = cloneNode(child, anchors)
		}
	}
	return c
}
