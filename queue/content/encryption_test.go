package content

import (
	"bytes"
	"crypto/fips140"
	"errors"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"
	"time"

	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue/event"
)

// testRing returns a fixed key, and testID a fixed message ID.
func testRing(t *testing.T) *encryption.Ring {
	ring, err := encryption.ParseRing([]byte(strings.Repeat("0123", 16)))
	if err != nil {
		t.Fatal(err)
	}
	return ring
}

func testID(n byte) mail.MessageID {
	return mail.NewMessageID(time.UnixMilli(1_700_000_000_000), 1, [5]byte{n})
}

// privateMessage returns a message with a secret in every private field.
func privateMessage() *event.Accepted {
	text := bytes.Repeat([]byte("a secret line\r\n"), 100)
	return &event.Accepted{
		ID: testID(1), Content: text, Size: int64(len(text)),
		Digest: event.Digest{Sum: [32]byte([]byte(strings.Repeat("secret..", 4))), Algorithm: event.BLAKE3},
		Header: []mail.HeaderEdit{{Insert: "Subject: secret\r\n"}}, Inputs: "h:Subject=secret",
		Application:   event.Application{Name: "shop", RequestHash: event.DedupKey([]byte("secret..secret.."))},
		PolicyActions: []event.PolicyAction{{Hold: true}, {Handling: mail.Handling{Add: []string{"X-Was: secret"}}}},
	}
}

func TestEncryptionRoundTrip(t *testing.T) {
	c, ring := NewCrypter(), testRing(t)
	for _, compress := range []bool{false, true} {
		plain := privateMessage()
		stored := event.Encode(event.Entry{Groups: []event.Group{c.Encrypt(ring.Newest(), event.Group{ID: plain.ID, Events: []event.Event{plain}}, compress)}})
		if bytes.Contains(stored, []byte("secret")) || compress != (len(stored) < len(plain.Content)) || !reflect.DeepEqual(plain, privateMessage()) {
			t.Errorf("compress %v: %d bytes are stored as %q, and the input is now %+v", compress, len(plain.Content), stored, plain)
		}
		entry, err := event.Decode(stored)
		if err != nil {
			t.Fatal(err)
		}
		a := entry.Groups[0].Events[0].(*event.Accepted)
		if _, err := DecryptPrivateFields(nil, a); !errors.Is(err, encryption.ErrNoKey) {
			t.Errorf("Reveal() without the key = %v, want ErrNoKey", err)
		}
		key, err := DecryptPrivateFields(ring, a)
		if err == nil {
			a.Content, err = c.Decrypt(key, a.ID, 0, a.Content)
		}
		if a.Encryption.Key = 0; err != nil || !reflect.DeepEqual(a, plain) {
			t.Errorf("compress %v: decrypted %+v, %v, want %+v", compress, a, err, plain)
		}
	}
}

func TestMovedOrShortenedContentIsDetected(t *testing.T) {
	c, ring := NewCrypter(), testRing(t)
	key, id := ring.Newest(), testID(1)
	g := c.Encrypt(key, event.Group{ID: id, Events: []event.Event{
		&event.BodyPart{N: 1, Content: privateMessage().Content}, &event.Accepted{ID: id, Parts: 3, Size: 600_000},
	}}, true)
	chunk := g.Events[0].(*event.BodyPart).Content
	expect := func(what string, err, want error) {
		t.Helper()
		if !errors.Is(err, want) {
			t.Errorf("%s: error %v, want %v", what, err, want)
		}
	}
	decrypt := func(id mail.MessageID, n uint32, stored []byte) error {
		_, err := c.Decrypt(key, id, n, stored)
		return err
	}
	expect("intact", decrypt(id, 1, chunk), nil)
	expect("another message", decrypt(testID(2), 1, chunk), encryption.ErrCorrupt)
	expect("another position", decrypt(id, 0, chunk), encryption.ErrCorrupt)
	for i := range chunk {
		changed := bytes.Clone(chunk)
		changed[i] ^= 1
		expect("changed", decrypt(id, 1, changed), encryption.ErrCorrupt)
		expect("truncated", decrypt(id, 1, chunk[:i]), encryption.ErrCorrupt)
	}
	for what, change := range map[string]func(*event.Accepted){
		"fewer parts": func(a *event.Accepted) { a.Parts-- }, "smaller": func(a *event.Accepted) { a.Size-- },
		"another ID": func(a *event.Accepted) { a.ID = testID(2) },
	} {
		a := *g.Events[1].(*event.Accepted)
		change(&a)
		_, err := DecryptPrivateFields(ring, &a)
		expect(what, err, encryption.ErrCorrupt)
	}
}

// Stored messages must stay readable. The file holds privateMessage, compressed and encrypted.
func TestStoredFormat(t *testing.T) {
	stored, err := os.ReadFile("testdata/encrypted.entry")
	if err != nil {
		t.Fatal(err)
	}
	entry, err := event.Decode(stored)
	if err != nil {
		t.Fatal(err)
	}
	a := entry.Groups[0].Events[0].(*event.Accepted)
	key, err := DecryptPrivateFields(testRing(t), a)
	if err == nil {
		a.Content, err = NewCrypter().Decrypt(key, a.ID, 0, a.Content)
	}
	if a.Encryption.Key = 0; err != nil || key == nil || !reflect.DeepEqual(a, privateMessage()) {
		t.Errorf("decrypted %+v, %v, want %+v", a, err, privateMessage())
	}
}

func TestEncryptionInFIPSOnlyMode(t *testing.T) {
	if fips140.Enforced() {
		TestEncryptionRoundTrip(t)
		testRing(t).Newest().KeyedHash(make([]byte, 32))
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	if os.Getenv("GODEBUG") == "fips140=only" {
		t.Fatal("GODEBUG=fips140=only had no effect")
	}
	cmd.Env = append(os.Environ(), "GODEBUG=fips140=only")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
