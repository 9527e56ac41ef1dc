package providers

import "slices"

import "strings"

// concepts lists the synonyms from which the built-in rules are composed, so that a rule states which
// ideas a reply must combine rather than how one provider words it. An entry may use those before it.
var concepts = [][2]string{
	{"%mail%", `e?-?mails?|messages?|msgs?|recipients?|rcpts?|sends|relays`},
	{"%sending%", `send(ing)?|sent|submissions?|relay(ing|s)?|outgoing|outbound|smtp|plan|trial|subscription|tier`},
	{"%allowance%", `quota|limits?|allowance|allotment|allocation|threshold|\bcap\b|credits`},
	{"%spent%", `exceed|reach|exhaust|surpass|deplet|\b(over|hit|used|above|out of|insufficient|not enough|no more)\b`},
	{"%excess%", `%allowance%|exceed|too (many|much)|\bmax(imum)?\b|more than|\bonly \d`},
	{"%period%", `\b(daily|hourly|weekly|monthly|today)|\b(hour|day|week|month)[ -](limit|quota)|\b24.?h(\b|ou?r|r)|(\b(per|each|every|this|the|last|past) |/ ?)(\d+ )?(hour|hr|day|week|month)s?\b|(%mail%) (sent )?(an?|in|within) (an? |one |\d+ )?(hour|day|week|month)`},
	{"%moment%", `(\b(per|each|every|last|past) |/ ?)(\d+ )?(sec|min)(ond|ute)?s?\b|(%mail%|connections?) (sent )?(an?|in|within) (an? |one |\d+ )?(second|minute)`},
	{"%sendingAllowance%", `(%sending%)[ _-]?((%mail%|volume|count)[ _-]?)?(%allowance%)|(%allowance%) (on|of|for) .{0,30}(%sending%) (%mail%)|(%allowance%) (on|of|for) sending|(message( count)?|your( e?-?mail)?) quota|(message count|your( e?-?mail)?) (limit|allowance)|\bcredits\b|\bcredit (limit|balance)`},
	{"%notMailbox%", notMailbox},
}

// notMailbox matches the signs that a reply is about the client, its account or the message, or that its cause
// will pass. Hosts use the codes and phrases for a missing mailbox in such replies too, so every built-in rule
// that suppresses a recipient must yield to it. The status codes are those of RFC 4954 and RFC 5248.
const notMailbox = `\b(ip|rate|spam|virus|sender|helo|ehlo|ptr|rdns|spf|dkim|dmarc|rbl|dnsbl|login|sasl|tls|abuse|relaying|banned|listed|client)([ :;,.)\]]|$)` +
	`|too many|limit|blocked|bl[ao]ck.?list|spamhaus|reputation|reverse|authenticat|authori[sz]|\bpolic(y|ies)|not (allowed|permitted)|prohibit|preferences|unsolicited` +
	`|\b(from|by) (an? |the |this )?(unknown|invalid|inactive|disabled|non-?existent)|\baccept\w* (\w+ ){0,2}from\b|(not|n.t) (relay|send|post|submit)([ :;,.)\]]|$)|recipients? (count|number|header)` +
	`|temporar|(try|retry|again|back) later|retry (in|after)|try again (in|after|soon|shortly)|at (this|the) (time|moment)|for now|(currently|presently) (unavailable|not available)` +
	`|^5(25|3[0458]) |^5.. 5\.7\.(8|9|1[0-4]) |\byour (user |smtp |e?-?mail )?(account|host|server|address|domain)` +
	`|^5.. (5\.[07]\.\d+ )?(user |smtp |sending )?account (is |has been |was )?(disabled|deactivated|inactive)`

// expandConcepts replaces the name of each concept in text with its synonyms.
func expandConcepts(text string) string {
	for _, concept := range slices.Backward(concepts) {
		text = strings.ReplaceAll(text, concept[0], concept[1])
	}
	return text
}
