package config

import (
	"errors"
	"strings"
	"sync"

	"quorumta/config/schema"
	"quorumta/config/strict"
)

// positionIndex locates the values of a loaded file. It is built on first use, because most files need none.
type positionIndex struct {
	once sync.Once
	// decoder holds the positions, and is nil if the file cannot be read.
	decoder *strict.Decoder
	// names maps the key paths of list entries to their names.
	names map[string]string
}

// loadPositions returns the positions and names of the values of f.
func (f *File) loadPositions() *positionIndex {
	x := f.positions
	if x == nil { // f was not loaded
		x = &positionIndex{}
	}
	x.once.Do(func() {
		_, x.decoder, _ = parse(Schema(), f.path) // without the file, messages name the key path
		x.names = map[string]string{}
		schema.Visit(Schema(), f, func(v schema.Value) {
			if entry, ok := strings.CutSuffix(v.Path, ".name"); ok {
				x.names[entry] = v.Text
			}
		})
	})
	return x
}

// ErrorAt returns an error that points to the value at a key path in the loaded file. Components use it for
// problems that only they can detect.
func (f *File) ErrorAt(path, message string) error {
	if configErrs := f.errorsAt(path, message); len(configErrs) > 0 {
		return configErrs
	}
	return errors.New(path + ": " + f.environment.Redact(message))
}

// errorsAt returns the error at a key path, or nothing if its position is unknown.
func (f *File) errorsAt(path, message string) strict.ConfigErrors {
	shared := f.loadPositions().decoder
	if shared == nil {
		return nil
	}
	d := *shared
	d.Errors = nil
	d.AddErrorAt(path, message, "")
	return d.Errors
}

// FindingAt returns a warning about the value at a key path. identity tells it from the other findings about that value,
// and must not depend on the position or the name of another entry.
func (f *File) FindingAt(path, message string, identity ...string) strict.Finding {
	x := strict.Finding{Path: path, Key: strict.NewFindingKey(append([]string{f.pathByName(path)}, identity...)...)}
	if configErrs := f.errorsAt(path, message); len(configErrs) > 0 {
		x.ConfigError = configErrs[0]
	} else {
		x.Message = path + ": " + f.environment.Redact(message)
	}
	return x
}

// DefectAt is like FindingAt, but the finding is harmful.
func (f *File) DefectAt(path, message string, identity ...string) strict.Finding {
	x := f.FindingAt(path, message, identity...)
	x.IsDefect = true
	return x
}

// pathByName returns a key path in which each index is replaced by the name of its entry, or omitted if that has none.
func (f *File) pathByName(path string) string {
	var b strings.Builder
	copied := 0
	for _, brackets := range listIndex.FindAllStringIndex(path, -1) {
		b.WriteString(path[copied:brackets[0]])
		copied = brackets[1]
		b.WriteString("[" + f.loadPositions().names[path[:copied]] + "]")
	}
	return b.String() + path[copied:]
}
