package value

import (
	"strings"
	"unicode"
)

// PasswordWarning says why a password is probably not the intended one, or returns "". It never quotes the password.
func PasswordWarning(password string) string {
	const kept = ", which counts as part of it; remove that unless it is intended"
	switch {
	case strings.HasPrefix(strings.TrimSpace(password), "$ANSIBLE_VAULT;"):
		return "the password is the header of an Ansible Vault file; decrypt the file first"
	case strings.TrimRight(password, "\r\n") != password:
		return "the password ends with a carriage return or line feed" + kept
	case strings.TrimRightFunc(password, unicode.IsSpace) != password:
		return "the password ends with a space or tab" + kept
	case strings.TrimLeftFunc(password, unicode.IsSpace) != password:
		return "the password starts with a space or tab" + kept
	}
	return ""
}
