package textfile_test

import (
	"io/fs"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/textfile"
)

// owned is an fs.FileInfo with a given mode and owner.
type owned struct {
	mode fs.FileMode
	user uint32
}

func (owned) Name() string           { return "key" }
func (owned) Size() int64            { return 0 }
func (o owned) Mode() fs.FileMode    { return o.mode }
func (owned) ModTime() (t time.Time) { return t }
func (owned) IsDir() bool            { return false }
func (o owned) Sys() any             { return &syscall.Stat_t{Uid: o.user} }

func TestExposedSecretFilesAreDetected(t *testing.T) {
	for o, shared := range map[owned]bool{
		{0o600, 7900}: false, {0o400, 0}: false, {0o640, 7900}: true, {0o604, 0}: true,
		{0o440, 0}: false, {0o640, 0}: false, {0o660, 0}: true, {0o444, 0}: true,
	} {
		if got := textfile.IsExposed(o); got != shared {
			t.Errorf("file with mode %o and owner %d is exposed: %t, want %t", o.mode, o.user, got, shared)
		}
	}
}
