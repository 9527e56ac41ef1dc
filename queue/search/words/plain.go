package words

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"quorumta/mail"
)

// Plain is the form in which texts are compared: their words in lower case with a space between
// them, and no signs. Points and colons stay between digits, so that "4.2.2" and an address are
// words. Case, width and accents make no difference. In scripts that have no spaces between words,
// like Chinese, each letter is a word.
func Plain(text string) string { return string(AppendPlain(nil, text)) }

// AppendPlain appends the Plain form of a text.
func AppendPlain(b []byte, text string) []byte {
	begin := len(b)
	for i := range len(text) {
		switch c := text[i]; {
		case c >= utf8.RuneSelf:
			return appendForeign(b[:begin], text)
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
	return ended(b, begin)
}

// ended is b without a space at its end, if that was appended.
func ended(b []byte, begin int) []byte {
	if len(b) > begin && b[len(b)-1] == ' ' {
		return b[:len(b)-1]
	}
	return b
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// appendForeign is AppendPlain for a text that is not all ASCII.
func appendForeign(b []byte, text string) []byte {
	begin, runes := len(b), []rune(fold(text))
	space := func() {
		if len(b) > begin && b[len(b)-1] != ' ' {
			b = append(b, ' ')
		}
	}
	alone := false // the last letter is a word by itself
	for i, r := range runes {
		switch {
		case unicode.IsLetter(r), unicode.IsDigit(r):
			before := alone
			if alone = unspaced(r); alone || before {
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
	return ended(b, begin)
}

// unspaced reports whether a letter is of a script in which a word may begin anywhere. Korean has
// spaces, but its words have endings.
func unspaced(r rune) bool {
	return r >= 0xe00 && (r == 'ー' ||
		unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai, unicode.Lao, unicode.Khmer, unicode.Myanmar))
}

// struck are letters with an accent that Unicode does not take apart.
var struck = strings.NewReplacer("ø", "o", "ł", "l", "đ", "d", "ħ", "h", "ı", "i", "æ", "ae", "œ", "oe")

// fold takes case, width and accents away, and what cannot be seen.
func fold(text string) string {
	text = strings.Map(func(r rune) rune {
		if accent(r) || r != '\u200b' && unicode.In(r, unicode.Cf, unicode.Variation_Selector) {
			return -1
		}
		return r
	}, norm.NFKD.String(cases.Fold().String(norm.NFKD.String(text))))
	return norm.NFC.String(struck.Replace(text))
}

// accent reports whether a mark is one that people leave out when they type: those of Latin, Greek and
// Cyrillic, and the vowels of Hebrew and Arabic.
func accent(r rune) bool { return r >= 0x300 && r <= 0x6ff && unicode.Is(unicode.Mn, r) }

// joined is a Plain text without the spaces between letters of scripts that have none.
func joined(plain string) string {
	var b strings.Builder
	last := false
	for i, word := range strings.Split(plain, " ") {
		first, _ := utf8.DecodeRuneInString(word)
		if i > 0 && !(last && unspaced(first)) {
			b.WriteByte(' ')
		}
		b.WriteString(word)
		last = unspaced(first)
	}
	return b.String()
}

// Within reports whether a text has the words, one behind the other. Both are Plain.
func Within(text, words string) bool {
	for at := 0; ; {
		i := strings.Index(text[at:], words)
		if i < 0 {
			return false
		}
		begin, end := at+i, at+i+len(words)
		if (begin == 0 || text[begin-1] == ' ') && (end == len(text) || text[end] == ' ') {
			return true
		}
		at = begin + 1
	}
}

// Below reports whether a name is a domain or stands below it. Both are folded. What has no point
// in it has nothing below.
func Below(name, domain string) bool {
	if name == domain {
		return domain != ""
	}
	return strings.Contains(domain, ".") && strings.HasSuffix(name, "."+domain)
}

// Names reports whether a text is an address, its domain or one above, or what stands before the @.
// "<>" is the null sender.
func Names(a mail.Address, text string) bool {
	if a.IsNull() {
		return text == "<>"
	}
	if strings.Contains(text, "@") {
		return mail.Fold(a.String()) == text
	}
	return Below(mail.Fold(a.Domain), text) || strings.ToLower(a.Local) == text
}

// PlainID is a Message-ID without its brackets, as it is compared.
func PlainID(field string) string {
	return strings.ToLower(strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(field), "<"), ">"))
}

// TagTexts are the two texts by which a tag is found.
func TagTexts(tag mail.Var) [2]string {
	return [2]string{strings.ToLower(tag.Name), strings.ToLower(tag.Name + "=" + tag.Text)}
}
