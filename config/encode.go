package config

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"quorumta/config/schema"
	"quorumta/config/strict"
	"quorumta/internal/memo"
)

// encodePart converts a mapping to a Part.
func encodePart(keys *schema.Schema, d *strict.Decoder, n *yaml.Node) (Part, error) {
	shared, err := memo.CacheOf[memo.Digest, Part](d.Memo).GetLarge(sha256.Sum256(appendTree(nil, n)), func() (*Part, error) {
		return marshalPart(d.Memo, keys, n)
	})
	if err != nil {
		return Part{}, err
	}
	p := *shared
	p.Text = slices.Clone(p.Text)
	p.tree = n
	p.source = d
	if len(n.Content) > 0 {
		p.origins = &origins{}
	}
	return p, nil
}

// appendTree appends everything that the encoding of n depends on.
func appendTree(to []byte, n *yaml.Node) []byte {
	to = append(to, byte(n.Kind), byte(n.Style))
	for _, text := range [...]string{n.Tag, n.Value, n.Anchor, n.HeadComment, n.LineComment, n.FootComment} {
		to = binary.AppendUvarint(to, uint64(len(text)))
		to = append(to, text...)
	}
	to = binary.AppendUvarint(to, uint64(len(n.Content)))
	for _, child := range n.Content {
		to = appendTree(to, child)
	}
	return to
}

// marshalPart returns the texts and the digests of a mapping.
func marshalPart(store *memo.Store, keys *schema.Schema, n *yaml.Node) (p *Part, err error) {
	p = &Part{Digest: hashYAML(keys, n)}
	p.SettingsDigest = hashYAML(keys, filterMapping(n, func(name string) bool { return name != PushedFilesKey }))
	if len(n.Content) == 0 {
		return p, nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == PushedFilesKey {
			p.FileSetID = n.Content[i+1].Value
		}
	}
	p.Text, err = marshalLegacy(keys, n)
	if err != nil {
		return nil, err
	}
	p.originalText = p.Text
	if RenamedKeys(p.Text) != nil { // otherwise the texts are equal
		p.originalText, err = MarshalYAML(n)
		if err != nil {
			return nil, err
		}
	}
	if reparsed, err := strict.ParseRoot(store, p.originalText); err != nil || reparsed == nil {
		return nil, fmt.Errorf("internal error: cannot extract the cluster-wide settings: the result is not valid YAML: %w", err)
	}
	return p, nil
}
