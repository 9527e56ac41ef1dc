package harness

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// DiskUsage returns the total size of the files under dir.
func DiskUsage(dir string) int64 {
	var sum int64
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // files may disappear during the walk
		}
		if info, err := d.Info(); err == nil {
			sum += info.Size()
		}
		return nil
	})
	return sum
}

// CountInLog counts the occurrences of text in the node's log, over all its runs.
func (n *Node) CountInLog(text string) (int, error) {
	lines, err := os.ReadFile(n.LogFile)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return bytes.Count(lines, []byte(text)), err
}

// CountSnapshots counts the snapshots that a node has fetched, according to the logs of all nodes.
func (c *Cluster) CountSnapshots(node string) (int, error) {
	count := 0
	for _, n := range c.Nodes {
		text, err := os.ReadFile(n.LogFile)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return 0, err
		}
		for line := range bytes.Lines(text) {
			if bytes.Contains(line, []byte("the snapshot has been fetched")) && bytes.Contains(line, []byte(`"by":"`+node+`/`)) {
				count++
			}
		}
	}
	return count, nil
}
