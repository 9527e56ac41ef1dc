package config

import (
	"fmt"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"quorumta/config/strict"
)

// origins maps a line and column in a part to the position in the source file. It is filled on first use, because only
// messages need it.
type origins struct {
	once       sync.Once
	byPosition map[[2]int]string
}

// originsByPosition maps each line and column in the part to its position in the source file. It builds the map on
// first use, and returns nil for an empty part.
func (p Part) originsByPosition() map[[2]int]string {
	o := p.origins
	if o == nil {
		return nil
	}
	o.once.Do(func() {
		o.byPosition = map[[2]int]string{}
		o.record(p.source, p.tree, parseRoot(nil, p.originalText))
	})
	return o.byPosition
}

// record walks the source tree from and its re-parsed copy to in parallel, and stores the source position of each node
// in o.byPosition. Column 0 holds the position of the first node on a line.
func (o *origins) record(d *strict.Decoder, from, to *yaml.Node) {
	source := d.PositionOf(from)
	target := new(strict.Decoder).PositionOf(to)
	file := source.File
	if file == "" {
		file = d.File
	}
	if source.Line > 0 {
		o.byPosition[[2]int{target.Line, target.Column}] = fmt.Sprintf("%s:%d:%d", file, source.Line, source.Column)
		if _, has := o.byPosition[[2]int{target.Line, 0}]; !has {
			o.byPosition[[2]int{target.Line, 0}] = fmt.Sprintf("%s:%d", file, source.Line)
		}
	}
	for i := range min(len(from.Content), len(to.Content)) {
		o.record(d, from.Content[i], to.Content[i])
	}
}

// Origin returns the source position of a line and column in the part: file:line:column, or file:line if the
// column is 0 or no value starts there.
func (p Part) Origin(line, column int) (location string, ok bool) {
	all := p.originsByPosition()
	location, ok = all[[2]int{line, column}]
	if !ok {
		location, ok = all[[2]int{line, 0}]
	}
	return location, ok
}

// ComesFrom reports whether an included file has supplied any of the part's settings.
func (p Part) ComesFrom(file string) bool {
	for _, location := range p.originsByPosition() {
		if strings.HasPrefix(location, file+":") {
			return true
		}
	}
	return false
}
