package filesystem

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A WAL always contains its data followed only by zeros. Other files get no zeros.
func TestWALIsZeroFilledAhead(t *testing.T) {
	for _, name := range []string{"000002.log", "000002.sst"} {
		path := filepath.Join(t.TempDir(), name)
		f, err := ZeroFillWALs(vfs.Default).Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		random := rand.New(rand.NewPCG(1, 2))
		var written []byte
		size := int64(0)
		for len(written) < 3*maxZeroFillBytes {
			b := make([]byte, 1+random.IntN(3000))
			for i := range b {
				b[i] = byte(1 + random.IntN(255))
			}
			written = append(written, b...)
			if _, err := f.Write(b); err != nil {
				t.Fatal(err)
			}
			info, err := f.Stat()
			if err != nil {
				t.Fatal(err)
			}
			if name == "000002.sst" || info.Size() == size {
				continue
			}
			size = info.Size() // new zeros were written
			got, err := os.ReadFile(path)
			if err != nil || !bytes.HasPrefix(got, written) || len(bytes.Trim(got[len(written):], "\x00")) > 0 {
				t.Fatalf("at %d bytes %s does not read back what was written, and zeros (%v)", len(written), name, err)
			}
		}
		info, err := f.Stat()
		if err != nil {
			t.Fatal(err)
		}
		if ahead := info.Size() > int64(len(written)); ahead != (name == "000002.log") {
			t.Errorf("%s has %d bytes for %d written, want extra zeros only in a WAL", name, info.Size(), len(written))
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
