package mail

import (
	"encoding/hex"
	"strings"
)

// hexLength is the length of an ID in hexadecimal: five digits for every four characters.
const hexLength = idLength / 4 * 5

// Hex returns the ID in hexadecimal, for programs that expect Postfix queue IDs, or "" if id is invalid.
// ParseMessageID accepts this form too.
func (id MessageID) Hex() string {
	if _, err := ParseMessageID(string(id)); err != nil || len(id) != idLength {
		return ""
	}
	var b strings.Builder
	// Four base32 characters are 20 bits, or five hex digits. crockfordValues stores each value plus 1.
	for part := 0; part < idLength; part += 4 {
		var v uint32
		for i := range 4 {
			v = v<<5 | uint32(crockfordValues[id[part+i]]-1)
		}
		for shift := 16; shift >= 0; shift -= 4 {
			b.WriteByte(upperHex[v>>shift&15])
		}
	}
	return b.String()
}

// idFromHex converts a hexadecimal ID to the standard form. It returns "" if s is not one.
func idFromHex(s string) string {
	// The length is odd, so a digit is appended for validation.
	if _, err := hex.DecodeString(s + "0"); err != nil || len(s) != hexLength {
		return ""
	}
	var b strings.Builder
	// Five hex digits are 20 bits, or four base32 characters.
	for part := 0; part < hexLength; part += 5 {
		var v uint32
		for i := range 5 {
			v = v<<4 | uint32(hexValue(s[part+i]))
		}
		for shift := 15; shift >= 0; shift -= 5 {
			b.WriteByte(crockfordAlphabet[v>>shift&31])
		}
	}
	return b.String()
}
