package backup

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"quorumta/internal/encryption"
)

// text is a Source with fixed content.
type text []byte

func (s text) Size() (int64, error)               { return int64(len(s)), nil }
func (s text) WriteTo(w io.Writer) (int64, error) { return bytes.NewReader(s).WriteTo(w) }

func TestEncryptedBackupNamesItsKeysAndHidesItsAttachment(t *testing.T) {
	ring, err := encryption.ParseRing([]byte(encryption.GenerateKey()))
	if err != nil {
		t.Fatal(err)
	}
	ids := []encryption.KeyID{ring.Newest().ID(), 7}
	for _, size := range []int{0, 8, chunkSize, 2*chunkSize + 8} {
		secret, o := bytes.Repeat([]byte("password"), size/8), Options{Cluster: "c1", CreatedAt: made, Keys: ListKeys(ids), Ring: ring}
		if size > 0 {
			o.Attachment = text(secret)
		}
		var file bytes.Buffer
		w := NewWriter(t.Context(), &file, o)
		_, _ = w.Add(shard(1, 10)) // Close reports an error
		if _, err := w.Close(); err != nil {
			t.Fatal(err)
		}
		h, _, err := Verify(bytes.NewReader(file.Bytes()))
		_, shards, openErr := Open(bytes.NewReader(file.Bytes()), int64(file.Len()))
		if err != nil || openErr != nil || len(shards) != 1 || !slices.Equal(h.Keys.IDs(), ids) || bytes.Contains(file.Bytes(), []byte("password")) {
			t.Errorf("%d bytes: the backup names %q (%v, %v), want %v and no plaintext", size, h.Keys, err, openErr, ids)
		}
		read := func(ring *encryption.Ring) ([]byte, error) {
			in, _ := NewReader(bytes.NewReader(file.Bytes()))
			attachment, err := in.DecryptedAttachment(ring)
			if err != nil {
				return nil, err
			}
			return io.ReadAll(attachment)
		}
		if got, err := read(ring); err != nil || !bytes.Equal(got, secret) {
			t.Errorf("read %d of %d bytes, %v", len(got), size, err)
		}
		if size == 0 {
			continue
		}
		if _, err := read(nil); !errors.Is(err, encryption.ErrNoKey) {
			t.Errorf("reading without the key = %v, want ErrNoKey", err)
		}
		in, _ := NewReader(bytes.NewReader(file.Bytes()))
		file.Bytes()[in.start-1]++
		if _, err := read(ring); !errors.Is(err, ErrDamaged) {
			t.Errorf("reading a modified attachment = %v, want ErrBad", err)
		}
	}
}
