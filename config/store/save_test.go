package store

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCopyIsReplacedOnlyIfItDiffers(t *testing.T) {
	const path = "/etc/aliases"
	s := OpenLastGood(filepath.Join(t.TempDir(), "quorumta.yaml"), "")
	save := func(content string) os.FileInfo {
		if err := s.SaveFile(path, []byte(content)); err != nil {
			t.Fatal(err)
		}
		if got, err := s.ReadFile(path); err != nil || string(got) != content {
			t.Fatalf("the copy of %d bytes differs: %d bytes, %v", len(content), len(got), err)
		}
		info, err := os.Stat(s.CopyPath(path))
		if err != nil {
			t.Fatal(err)
		}
		return info
	}
	long := strings.Repeat("x", 128<<10)
	for _, content := range []string{"", "x", long, long + "a", long + "b", long, ""} {
		first := save(content)
		if !os.SameFile(first, save(content)) {
			t.Errorf("an unchanged copy of %d bytes was replaced", len(content))
		}
	}
}
