package syntax

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"quorumta/mail"
)

// Normalize normalizes text for matching: lowercase words separated by single spaces, without punctuation. Dots
// and colons between digits are kept, so that "4.2.2" and IP addresses are words. Case, width and accents are
// ignored. In scripts without spaces, such as Chinese, each character is a word.
func Normalize(text string) string { return string(AppendNormalized(nil, text)) }

// AppendNormalized appends the Normalize form of a text.
func AppendNormalized(b []byte, text string) []byte {
	begin := len(b)
	for i := range len(text) {
		switch c := text[i]; {
		case c >= utf8.RuneSelf:
			return appendUnicode(b[:begin], text)
		case c >= 'a' && c <= 'z', isDigit(c):
			b = append(b, c)
		case c >= 'A' && c <= 'Z':
			b = append(b, c+'a'-'A')
		case (c == '.' || c == ':') && i > 0 && i < len(text)-1 && isDigit(text[i-1]) && isDigit(text[i+1]):
			b = append(b, c)
		case len(b) > begin && b[len(b)-1] != ' ':
			b = append(b, ' ')
		}
	}
	return trimFinalSpace(b, begin)
}

// trimFinalSpace removes a trailing space from b, if it is at or after the offset begin.
func trimFinalSpace(b []byte, begin int) []byte {
	if len(b) > begin && b[len(b)-1] == ' ' {
		return b[:len(b)-1]
	}
	return b
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// appendUnicode implements AppendNormalized for non-ASCII text.
func appendUnicode(b []byte, text string) []byte {
	begin := len(b)
	runes := []rune(fold(text))
	space := func() {
		if len(b) > begin && b[len(b)-1] != ' ' {
			b = append(b, ' ')
		}
	}
	standalone := false // the last letter is a word by itself
	for i, r := range runes {
		switch {
		case unicode.IsLetter(r), unicode.IsDigit(r):
			previousStandalone := standalone
			standalone = isUnspacedScript(r)
			if standalone || previousStandalone {
				space()
			}
			b = utf8.AppendRune(b, r)
		case unicode.IsMark(r) && len(b) > begin && b[len(b)-1] != ' ':
			b = utf8.AppendRune(b, r)
		case (r == '.' || r == ':') && i > 0 && i < len(runes)-1 && unicode.IsDigit(runes[i-1]) && unicode.IsDigit(runes[i+1]):
			b = append(b, byte(r))
		default:
			space()
		}
	}
	return trimFinalSpace(b, begin)
}

// isUnspacedScript reports whether r belongs to a script in which a word may start anywhere. Korean has spaces, but is
// included because its words carry suffixes.
func isUnspacedScript(r rune) bool {
	return r >= 0xe00 && (r == 'ー' ||
		unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar))
}

// baseLetters replaces the letters that Unicode normalization does not decompose.
var baseLetters = strings.NewReplacer("ø", "o", "ł", "l", "đ", "d", "ħ", "h", "ı", "i", "æ", "ae", "œ", "oe")

// fold removes case, width, accents and invisible characters.
func fold(text string) string {
	text = strings.Map(func(r rune) rune {
		if isAccent(r) || (r != '\u200b' && unicode.In(r, unicode.Cf, unicode.Variation_Selector)) {
			return -1
		}
		return r
	}, norm.NFKD.String(cases.Fold().String(norm.NFKD.String(text))))
	return norm.NFC.String(baseLetters.Replace(text))
}

// isAccent reports whether r is a combining mark that users often omit: a Latin, Greek or Cyrillic accent, or
// a Hebrew or Arabic vowel.
func isAccent(r rune) bool { return r >= 0x300 && r <= 0x6ff && unicode.Is(unicode.Mn, r) }

// displayForm removes the spaces that Normalize inserts between the characters of unspaced scripts.
func displayForm(normalized string) string {
	var b strings.Builder
	previousUnspaced := false
	for i, word := range strings.Split(normalized, " ") {
		first, _ := utf8.DecodeRuneInString(word)
		if i > 0 && !(previousUnspaced && isUnspacedScript(first)) {
			b.WriteByte(' ')
		}
		b.WriteString(word)
		previousUnspaced = isUnspacedScript(first)
	}
	return b.String()
}

// ContainsWords reports whether text contains words as a sequence of whole words. Both must be in Normalize form.
func ContainsWords(text, words string) bool {
	for at := 0; ; {
		i := strings.Index(text[at:], words)
		if i < 0 {
			return false
		}
		begin := at + i
		end := at + i + len(words)
		if (begin == 0 || text[begin-1] == ' ') && (end == len(text) || text[end] == ' ') {
			return true
		}
		at = begin + 1
	}
}

// IsInDomain reports whether name equals domain or is a subdomain of it. Both must be folded. A domain without a
// dot matches only itself.
func IsInDomain(name, domain string) bool {
	if name == domain {
		return domain != ""
	}
	return strings.Contains(domain, ".") && strings.HasSuffix(name, "."+domain)
}

// MatchesAddress reports whether text matches a: its full address, its domain, a parent domain or its local-part. "<>"
// matches the null sender.
func MatchesAddress(a mail.Address, text string) bool {
	if a.IsNull() {
		return text == "<>"
	}
	if strings.Contains(text, "@") {
		return mail.Fold(a.String()) == text
	}
	return IsInDomain(mail.Fold(a.Domain), text) || strings.ToLower(a.Local) == text
}

// NormalizeMessageID normalizes a Message-ID for comparison, to lowercase without angle brackets.
func NormalizeMessageID(field string) string {
	return strings.ToLower(strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(field), "<"), ">"))
}

// TagTexts returns the two strings that match a tag: "name" and "name=value", in lowercase.
func TagTexts(tag mail.Var) [2]string {
	return [2]string{strings.ToLower(tag.Name), strings.ToLower(tag.Name + "=" + tag.Text)}
}

// MatchesLogin reports whether text is the login, or the part of it before an "@".
func MatchesLogin(login, text string) bool {
	login = mail.Fold(login)
	user, _, _ := strings.Cut(login, "@")
	return text != "" && (login == text || user == text)
}
