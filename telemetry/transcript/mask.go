package transcript

import (
	"slices"
	"strings"
)

// Withheld stands for a part of a command that may be a credential or content.
const Withheld = "[withheld]"

// ellipsis stands for words that were removed from a reply.
const ellipsis = "…"

// vocabulary lists the words that servers commonly use in replies to a login or a message, between spaces.
const vocabulary = " a accept accepted access account address after again ahead allowed already an and application are as at " +
	"attachment attempts auth authenticate authenticated authentication authorized available bad basic be because been big " +
	"blocked busy but by bye bytes can cannot channel check client closed closing command connection contains content could " +
	"credentials data deferred delivered delivery denied detected disabled disk dkim dmarc does domain encryption end error " +
	"exceeded exceeds expired failed failure filter for found from full go goodbye greylisted has have header host in " +
	"incorrect infected insufficient internal invalid is it large later limit line local locked log logged login long loop " +
	"mail mailbox malformed malware many maximum mechanism message messages missing must name no not now octets of ok on or " +
	"over password permanent permission permitted please policy problem queue queued quota rate reached received recipient " +
	"recipients recognized refused rejected relay required requires reset saved security send sender server service size " +
	"smtp smtpclientauthentication spam spf starttls storage succeeded successful supported suspended syntax system " +
	"temporarily temporary tenant the this timeout tls to token too transaction transmission try unable unauthenticated " +
	"unavailable unknown unrecognized unsuccessful unsupported user username verified virus was welcome were with wrong you your "

// MaskUnknownWords returns text with only the words of a fixed vocabulary. It is for replies that may quote credentials
// or content, in any encoding, which a search for the original could not find.
func MaskUnknownWords(text string) string {
	return maskWords(text, func(word string) bool {
		return !strings.Contains(vocabulary, " "+strings.ToLower(strings.TrimRight(word, ".,:;"))+" ")
	})
}

// fragmentBytes is the length from which a part of a secret is recognized.
const fragmentBytes = 8

// WithoutSecrets returns text without the secrets, and without the words that contain a fragment of one.
func WithoutSecrets(text string, secrets []string) string {
	for _, secret := range secrets {
		if secret == "" {
			continue
		}
		text = maskWords(strings.ReplaceAll(text, secret, ellipsis), func(word string) bool {
			for ; len(word) >= fragmentBytes; word = word[1:] {
				if strings.Contains(secret, word[:fragmentBytes]) {
					return true
				}
			}
			return false
		})
	}
	return text
}

// maskWords replaces each run of hidden words with an ellipsis.
func maskWords(text string, isHidden func(word string) bool) string {
	words := strings.Fields(text)
	for i, word := range words {
		if isHidden(word) {
			words[i] = ellipsis
		}
	}
	return strings.Join(slices.CompactFunc(words, func(a, b string) bool { return a == ellipsis && b == ellipsis }), " ")
}
