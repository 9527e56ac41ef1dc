package admin

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"strings"
	"sync"
)

// A cursor names the message at which a scan stopped, which may belong to any application. Limited callers
// therefore get it encrypted, with a key that exists only in this process.

// sealedPrefix starts an encrypted cursor.
const sealedPrefix = "sealed."

// cursorCipher encrypts cursors. Its zero value is ready for concurrent use.
type cursorCipher struct {
	once sync.Once
	aead cipher.AEAD
}

// get returns the cipher, generating its key on first use.
func (c *cursorCipher) get() cipher.AEAD {
	c.once.Do(func() {
		key := make([]byte, 32)
		_, _ = rand.Read(key)                           // never fails
		block, _ := aes.NewCipher(key)                  // the key size is valid
		c.aead, _ = cipher.NewGCMWithRandomNonce(block) // the block cipher is AES
	})
	return c.aead
}

// seal encrypts a cursor, unless it is empty.
func (c *cursorCipher) seal(cursor string) string {
	if cursor == "" {
		return ""
	}
	return sealedPrefix + base64.RawURLEncoding.EncodeToString(c.get().Seal(nil, nil, []byte(cursor), nil))
}

// unseal reverses seal. It returns any other cursor unchanged.
func (c *cursorCipher) unseal(cursor string) (string, error) {
	text, sealed := strings.CutPrefix(cursor, sealedPrefix)
	if !sealed {
		return cursor, nil
	}
	plain, err := base64.RawURLEncoding.DecodeString(text)
	if err == nil {
		plain, err = c.get().Open(nil, nil, plain, nil)
	}
	if err != nil {
		return "", invalidArgumentf("this cursor is valid only on the node that returned it, until that node restarts; start again without a cursor")
	}
	return string(plain), nil
}
