package content

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/iotest"

	"quorumta/queue/event"
)

func sha(text string) event.Digest { return event.Digest{Sum: sha256.Sum256([]byte(text))} }

func TestPartsAreReadAsOne(t *testing.T) {
	parts := []string{"one ", "two ", "three"}
	whole := "one two three"
	load := func(n uint32) ([]byte, error) { return []byte(parts[n]), nil }
	r := new(Digests).NewReader(3, sha(whole), load, nil)
	if err := iotest.TestReader(r, []byte(whole)); err != nil {
		t.Error(err)
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
	if _, err := r.Read(make([]byte, 1)); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("Read() after Close() = %v, want ErrClosedPipe", err)
	}
}

func TestCorruptContentFailsBeforeLastPart(t *testing.T) {
	broken := errors.New("damaged")
	load := func(uint32) ([]byte, error) { return []byte("x"), nil }
	var sums []Sum
	r := new(Digests).NewReader(2, event.Digest{}, load, func(parts []Sum) ([]byte, error) { sums = parts; return nil, broken })
	if b, err := io.ReadAll(r); !errors.Is(err, broken) || string(b) != "x" {
		t.Errorf("ReadAll() = %q, %v, want only the first part and the repair error", b, err)
	}
	if len(sums) != 1 || sums[0] != sha("x").Sum {
		t.Errorf("the repair function got the sums %x, want that of the first part", sums)
	}
	lost := new(Digests).NewReader(1, event.Digest{}, func(uint32) ([]byte, error) { return nil, broken }, nil)
	if _, err := io.ReadAll(lost); !errors.Is(err, broken) {
		t.Errorf("ReadAll() = %v, want the load error", err)
	}
}

func TestLastPartCanBeRepaired(t *testing.T) {
	load := func(n uint32) ([]byte, error) { return []byte{"ax"[n]}, nil }
	r := new(Digests).NewReader(2, sha("ab"), load, func([]Sum) ([]byte, error) { return []byte("b"), nil })
	if b, err := io.ReadAll(r); err != nil || string(b) != "ab" {
		t.Errorf("ReadAll() = %q, %v, want \"ab\"", b, err)
	}
}

func TestVerify(t *testing.T) {
	load := func(n uint32) ([]byte, error) { return []byte{"ab"[n]}, nil }
	sums, last, ok := Verify(2, sha("ab"), load)
	if !ok || len(sums) != 2 || sums[0] != sha("a").Sum || sums[1] != sha("ab").Sum || string(last) != "b" {
		t.Errorf("Verify() = %x, %q, %v, want the sums of \"a\" and \"ab\", \"b\" and true", sums, last, ok)
	}
	if _, _, ok := Verify(2, event.Digest{}, load); ok {
		t.Error("Verify() with a wrong digest = true, want false")
	}
	if _, _, ok := Verify(1, event.Digest{}, func(uint32) ([]byte, error) { return nil, io.EOF }); ok {
		t.Error("Verify() with a missing part = true, want false")
	}
}

// Content hashed on this node is verified with a cheaper checksum, which also detects damage. The repair
// function then gets no sums that match the parts already read.
func TestLocallyHashedContentUsesCachedChecksum(t *testing.T) {
	for _, algorithm := range []event.Hash{event.SHA256, event.BLAKE3} {
		var d Digests
		d.NewHash(algorithm).Sum() // leave a used hasher behind
		h := d.NewHash(algorithm)
		for _, part := range []string{"o", "ne two"} {
			if n, err := h.Write([]byte(part)); n != len(part) || err != nil {
				t.Fatalf("Write() = %d, %v, want %d", n, err, len(part))
			}
		}
		digest := h.Sum()
		if digest.Algorithm != algorithm || !d.Matches([]byte("one two"), digest) || d.Matches([]byte("one too"), digest) ||
			!new(Digests).Matches([]byte("one two"), digest) {
			t.Error("Match() gives the wrong result for the digest")
		}
		parts := []string{"one ", "two"}
		load := func(n uint32) ([]byte, error) { return []byte(parts[n]), nil }
		for _, d := range []*Digests{&d, new(Digests)} {
			if err := iotest.TestReader(d.NewReader(2, digest, load, nil), []byte("one two")); err != nil {
				t.Error(err)
			}
		}
		right, _, ok := Verify(2, digest, load)
		parts[0] = "own "
		wrong, _, damaged := Verify(2, digest, load)
		if !ok || damaged {
			t.Errorf("Verify() = %v for intact and %v for damaged parts, want true and false", ok, damaged)
		}
		broken := errors.New("damaged")
		r := d.NewReader(2, digest, load, func(sums []Sum) ([]byte, error) {
			if len(sums) != 1 || sums[0] == right[0] || sums[0] == wrong[0] {
				t.Errorf("the repair function got the sums %x, want one that matches nothing", sums)
			}
			return nil, broken
		})
		if b, err := io.ReadAll(r); !errors.Is(err, broken) || string(b) != "own " {
			t.Errorf("ReadAll() = %q, %v, want only the first part and the repair error", b, err)
		}
	}
}

// The digests match the standard test vectors.
func TestKnownDigests(t *testing.T) {
	for algorithm, want := range map[event.Hash]string{
		event.SHA256: "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad",
		event.BLAKE3: "6437b3ac38465133ffb63b75273a8db548c558465d79db03fd359c6cd5bd9d85",
	} {
		h := new(Digests).NewHash(algorithm)
		if _, err := h.Write([]byte("abc")); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%x", h.Sum().Sum); got != want {
			t.Errorf("digest of abc = %s, want %s", got, want)
		}
	}
}

func TestOldChecksumsAreEvicted(t *testing.T) {
	var d Digests
	for n := range 2*maxCachedChecksums + 1 {
		d.cacheChecksum(event.Digest{Sum: Sum{byte(n), byte(n >> 8)}}, uint64(n))
	}
	if _, ok := d.cachedChecksum(event.Digest{}); ok {
		t.Error("the oldest checksum is still cached")
	}
	if n, ok := d.cachedChecksum(event.Digest{Sum: Sum{0, maxCachedChecksums >> 8}}); !ok || n != maxCachedChecksums {
		t.Error("a recent checksum is not cached")
	}
	if !d.Matches([]byte("x"), sha("x")) || d.Matches([]byte("y"), sha("x")) {
		t.Error("Match() gives the wrong result for uncached content")
	}
}
