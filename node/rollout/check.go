package rollout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/fileutil"
)

// checkLocally stores the files of a shared configuration, and validates it merged with this node's own settings. It
// writes the merged text to a temporary file next to the configuration file.
func (r *Manager) checkLocally(ctx context.Context, c checkRequest) (out checkResponse, err error) {
	if err := r.refuseInFileMode(); err != nil {
		return out, err
	}
	shared, err := config.ParseSharedPart(r.o.Memo, c.Text)
	if err == nil {
		err = r.fetchFiles(ctx, shared.FileSetID)
	}
	if err != nil {
		return out, err
	}
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	node, current, err := config.ReadParts(r.o.Memo, r.o.File)
	if c.Author != r.o.Node.Name() {
		node, current, err = r.readAccepted()
	}
	if err != nil {
		return out, fmt.Errorf("cannot read this node's configuration file: %w", err)
	}
	text, firstSharedLine := config.MergeParts(node, shared, "the configuration that is being validated")
	path := r.pushedPath()
	err = store.WriteWithPermissionsOf(r.o.File, path, text)
	if err == nil {
		err = checkReplaceable(r.o.File)
	}
	defer func() { _ = os.Remove(path) }()
	if err != nil {
		return out, fmt.Errorf("the node cannot write its configuration file; make the file and its directory writable by the node's user: %w", err)
	}
	nodePart := node.CombinedWith(shared)
	found := r.o.Check(ctx, Candidate{Path: path, Authored: c.Author == r.o.Node.Name(), Stored: !c.Proposed})
	relocate := func(line string) string {
		if shared.FileSetID != "" { // name the files as the pushed directory does
			line = strings.ReplaceAll(line, filepath.Join(config.PushedFilesDir(path), shared.FileSetID)+"/", "")
		}
		return remapPositions(strings.TrimSpace(line), path, r.o.File, firstSharedLine, nodePart)
	}
	for line := range strings.Lines(found.Output) {
		out.Output = append(out.Output, relocate(line))
	}
	out.Defects = found.Defects.truncated(relocate)
	out.Invalid = found.Invalid
	out.NoMailReason = found.NoMailReason
	if found.Invalid {
		return out, nil
	}
	if r.o.Inventory != nil {
		out.Files = r.o.Inventory(path)
	}
	err = r.addHazards(&out, node, current, shared, c.Strict)
	for _, question := range out.Questions {
		out.Hazards = append(out.Hazards, question.Text)
	}
	if c.ProtectsEdits {
		out.Questions = append(out.Questions, overwrittenEdits(ctx, r, shared)...)
	}
	return out, err
}

// pushedPath returns the path of the temporary merged file that is being validated.
func (r *Manager) pushedPath() string { return config.CandidatePath(r.o.File) }

// checkReplaceable returns an error if no file can be created next to path, after following symlinks.
func checkReplaceable(path string) error {
	f, err := os.CreateTemp(filepath.Dir(fileutil.ResolveSymlinks(path)), ".pushed")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// remapPositions rewrites positions in the merged file at path to positions in the node's own file or in the
// pushed text, which starts at line first.
func remapPositions(line, path, file string, first int, node config.Part) string {
	place := regexp.MustCompile(regexp.QuoteMeta(path) + `(?::(\d+)(?::(\d+))?)?`)
	return place.ReplaceAllStringFunc(line, func(found string) string {
		m := place.FindStringSubmatch(found)
		at, _ := strconv.Atoi(m[1])
		column, _ := strconv.Atoi(m[2])
		switch {
		case at == 0:
			return file
		case at >= first:
			return fmt.Sprintf("pushed:%d:%d", at-first+1, column)
		}
		if origin, ok := node.Origin(at, column); ok {
			return origin
		}
		return file
	})
}
