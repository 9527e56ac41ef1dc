package store

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/aymanbagabas/go-udiff"

	"quorumta/internal/textfile"
)

const (
	// maxUnifiedBytes is the size of the largest file that gets a unified diff. For a larger one, up to
	// maxListedLines removed and added lines are listed.
	maxUnifiedBytes = 64 << 10
	maxListedLines  = 20
	// maxDiffBytes is the length of a diff after which further files are only named.
	maxDiffBytes = 1 << 20
)

// Diff describes how the files of two stored sets differ. It only names a file that is secret in either set.
func (s *FileSets) Diff(beforeID, afterID string) (string, error) {
	before, err := s.Manifest(beforeID)
	if err != nil {
		return "", err
	}
	after, err := s.Manifest(afterID)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	for _, name := range ChangedFiles(before, after) {
		old, existed := before.Find(name)
		newFile, exists := after.Find(name)
		switch {
		case old.Included || newFile.Included: // the diff of the settings shows these changes
		case !existed:
			fmt.Fprintf(&out, "file %s: added, %d bytes\n", name, newFile.Size)
		case !exists:
			fmt.Fprintf(&out, "file %s: removed\n", name)
		case old.Secret || newFile.Secret:
			fmt.Fprintf(&out, "file %s: changed (secret)\n", name)
		default:
			fmt.Fprintf(&out, "file %s: changed\n", name)
			if out.Len() < maxDiffBytes {
				err = s.diffFile(&out, storedFile{beforeID, before, old}, storedFile{afterID, after, newFile})
			}
		}
		if err != nil {
			return "", err
		}
	}
	return out.String(), nil
}

// diffFile writes the differences between two versions of a file.
func (s *FileSets) diffFile(out *strings.Builder, before, after storedFile) error {
	old, err := s.open(before.id, before.file)
	if err != nil {
		return err
	}
	defer func() { _ = old.Close() }()
	newFile, err := s.open(after.id, after.file)
	if err != nil {
		return err
	}
	defer func() { _ = newFile.Close() }()
	if isBinary(old) || isBinary(newFile) {
		out.WriteString("(binary content is not shown)\n")
		return nil
	}
	oldText, err := decodeText(old, before.file.Size)
	if err != nil {
		return err
	}
	newText, err := decodeText(newFile, after.file.Size)
	if err != nil {
		return err
	}
	if max(before.file.Size, after.file.Size) > maxUnifiedBytes {
		oldPart, newPart, err := differingParts(oldText, newText)
		if err != nil {
			return err
		}
		return errors.Join(listExtraLines(out, "-", "removed", oldPart, newText), listExtraLines(out, "+", "added", newPart, oldText))
	}
	oldBytes, err := io.ReadAll(oldText)
	newBytes, newErr := io.ReadAll(newText)
	toLF := strings.NewReplacer("\r\n", "\n") // Git may have converted every line
	out.WriteString(replaceControlCharacters(udiff.Unified("a/"+before.file.Path,
		"b/"+after.file.Path, toLF.Replace(string(oldBytes)), toLF.Replace(string(newBytes)))))
	return errors.Join(err, newErr)
}

// decodeText returns a file as UTF-8 if it is in UTF-16, and otherwise as it is.
func decodeText(file io.ReaderAt, size int64) (*io.SectionReader, error) {
	whole := io.NewSectionReader(file, 0, size)
	if !isUTF16(file) {
		return whole, nil
	}
	raw, err := io.ReadAll(whole)
	text := textfile.Decode(raw)
	return io.NewSectionReader(bytes.NewReader(text), 0, int64(len(text))), err
}

// isUTF16 reports whether a file starts with a byte-order mark of UTF-16.
func isUTF16(file io.ReaderAt) bool {
	var bom [2]byte
	_, _ = file.ReadAt(bom[:], 0) // reading the content reports an error
	return textfile.HasUTF16BOM(bom[:])
}

// isBinary reports whether a file that is not in UTF-16 has a NUL byte near its start, as databases do.
func isBinary(file io.ReaderAt) bool {
	start := make([]byte, 8<<10)
	n, _ := file.ReadAt(start, 0) // a short file gives an error; reading the content reports any other
	return !isUTF16(file) && bytes.IndexByte(start[:n], 0) >= 0
}

// differingParts returns two texts without most of the lines that they have in common at the start and at the end.
func differingParts(a, b *io.SectionReader) (partA, partB *io.SectionReader, err error) {
	const blockBytes = 16 << 10
	blockA := make([]byte, blockBytes)
	blockB := make([]byte, blockBytes)
	isCommon := func(offsetA, offsetB int64) bool {
		_, errA := a.ReadAt(blockA, offsetA)
		_, errB := b.ReadAt(blockB, offsetB)
		err = errors.Join(err, errA, errB)
		return err == nil && bytes.Equal(blockA, blockB)
	}
	shorter := min(a.Size(), b.Size())
	// head and tail are the lengths of the common start and end, in whole lines.
	var head, tail int64
	for at := int64(0); at+blockBytes < shorter && isCommon(at, at); at += blockBytes {
		if i := bytes.LastIndexByte(blockA, '\n'); i >= 0 {
			head = at + int64(i) + 1
		}
	}
	for n := int64(blockBytes); head+n < shorter && isCommon(a.Size()-n, b.Size()-n); n += blockBytes {
		if i := bytes.IndexByte(blockA, '\n'); i >= 0 {
			tail = n - int64(i) - 1
		}
	}
	return io.NewSectionReader(a, head, a.Size()-head-tail), io.NewSectionReader(b, head, b.Size()-head-tail), err
}

// listExtraLines writes the first lines of file that other lacks, and counts the rest. Unlike a unified diff,
// this takes linear time.
func listExtraLines(out *strings.Builder, sign, verb string, file, other io.ReaderAt) error {
	seed := maphash.MakeSeed()
	lacking := map[uint64]struct{}{}
	extraCount := 0
	err := forEachLine(file, func(line []byte) { lacking[maphash.Bytes(seed, line)] = struct{}{} })
	err = errors.Join(err, forEachLine(other, func(line []byte) { delete(lacking, maphash.Bytes(seed, line)) }))
	err = errors.Join(err, forEachLine(file, func(line []byte) {
		if _, ok := lacking[maphash.Bytes(seed, line)]; !ok {
			return
		}
		extraCount++
		if extraCount <= maxListedLines {
			fmt.Fprintln(out, sign+replaceControlCharacters(string(line[:min(len(line), 1000)])))
		}
	}))
	if extraCount > maxListedLines {
		fmt.Fprintf(out, "(%d more lines %s)\n", extraCount-maxListedLines, verb)
	}
	return err
}

// forEachLine calls use for each line of a file, without its line ending.
func forEachLine(file io.ReaderAt, use func(line []byte)) error {
	lines := bufio.NewScanner(io.NewSectionReader(file, 0, maxSetBytes))
	lines.Buffer(make([]byte, 64<<10), maxSetBytes+1)
	for lines.Scan() {
		use(lines.Bytes())
	}
	return lines.Err()
}

// replaceControlCharacters replaces the characters that could control a terminal.
func replaceControlCharacters(text string) string {
	return string(bytes.Map(func(c rune) rune {
		if unicode.IsControl(c) && c != '\n' && c != '\t' {
			return utf8.RuneError
		}
		return c
	}, bytes.ReplaceAll([]byte(text), []byte("\r\n"), []byte("\n"))))
}
