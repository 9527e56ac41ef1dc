package presenter

import (
	"strings"

	"quorumta/admin/api"
	"quorumta/internal/lazyregexp"
)

// statusReasons maps the subject and detail of an enhanced status code (RFC 3463) to a reason. It follows a
// recipient, as in "maria@campus.example: the mailbox is full".
var statusReasons = map[string]string{
	"1.0": "the address is not accepted", "1.1": "no such mailbox", "1.2": "no such domain", "1.3": "the address is not valid",
	"1.6": "the mailbox has moved", "1.7": "the sender’s address is not valid",
	"1.8": "the sender’s domain is not accepted", "1.10": "the domain does not accept mail",
	"2.0": "the mailbox is not accepting mail", "2.1": "the mailbox is disabled", "2.2": "the mailbox is full", "2.3": "the message is too big for the mailbox",
	"3.1": "the server’s disk is full", "3.2": "the server is not accepting mail", "3.4": "the message is too big",
	"4.1": "the host is not responding", "4.2": "the connection was lost", "4.4": "no route to the destination",
	"4.5": "the server is busy", "4.7": "the delivery time limit was exceeded",
	"5.3": "too many recipients", "6.1": "the server does not support this content type",
	"7.0": "refused by the server’s policy", "7.1": "refused by the server’s policy", "7.5": "a cryptographic check failed",
	"7.8": "the server rejected the relay credentials", "7.23": "SPF does not allow this sender",
	"7.26": "the message is not authenticated", "7.28": "the server is rate limiting mail",
}

// errorReasons maps error kinds to reasons, for failures without a usable reply.
var errorReasons = map[string]string{
	"refused": "connection refused", "timeout_connect": "connection timed out",
	"connect": "the server is unreachable", "timeout": "the server stopped responding",
	"lost": "the server closed the connection", "tls": "TLS failed", "tls_required": "the server does not offer TLS", "routing": "no route was found",
	"auth_failed": "the server rejected the relay credentials", "internal": "internal error", "quota": "the mailbox is full",
}

var enhancedCodePattern = lazyregexp.New(`^[245]\d\d[- ][245]\.(\d{1,3}\.\d{1,3})\b`)

// sendingLimitPattern matches a reply that uses the status code for congestion to report a quota, as Gmail does.
var sendingLimitPattern = lazyregexp.New(`(?i)\b(daily|hourly|sending|relay)\b.*\b(limit|quota)`)

// FailureReason returns a short reason for a failure, given the API's error kind and the server's reply.
func FailureReason(kind, reply string) string { return failureReasonAt("", kind, reply) }

// greylistingPattern matches a host name, a space and a reply that means greylisting. Mimecast does not use the word.
var greylistingPattern = lazyregexp.New(`(?i)^\S* 4\d\d.*gr[ae]y-?\s?list|^\S*\.mimecast\.\S+ 451 .*internal resources? temporarily unavailable`)

// isGreylisting reports whether a reply from a host means greylisting. The host may be "".
func isGreylisting(host, reply string) bool {
	return greylistingPattern.MatchString(host + " " + addressPattern.ReplaceAllString(reply, "@"))
}

// failureReasonAt is like FailureReason, and also recognizes the replies that are specific to the host's provider.
func failureReasonAt(host, kind, reply string) string {
	if kind == "internal" && replyCodePattern.MatchString(reply) { // the reply is our own
		return "this relay could not prepare the message"
	}
	if isGreylisting(host, reply) { // its status code would suggest a refusal or a faulty mailbox
		return "the server is greylisting the message"
	}
	if m := enhancedCodePattern.FindStringSubmatch(reply); m != nil {
		if m[1] == "4.5" && sendingLimitPattern.MatchString(reply) {
			return "a sending limit has been reached"
		}
		if reason := statusReasons[m[1]]; reason != "" {
			return reason
		}
	}
	if reason := errorReasons[kind]; reason != "" {
		return reason
	}
	switch {
	case strings.HasPrefix(reply, "5"):
		return "rejected permanently"
	case strings.HasPrefix(reply, "4"):
		return "the server reported a temporary failure"
	}
	return "delivery failed"
}

// fromThisRelay marks a reply that looks like a remote host's but is not.
const fromThisRelay = "From this relay, not from a remote host"

// isLocalKind reports whether errors of a kind arise before any host is involved.
func isLocalKind(kind string) bool { return kind == "internal" || kind == "routing" }

// isRemoteKind reports whether errors of a kind are a host's answer to one message or recipient.
func isRemoteKind(kind string) bool {
	return kind == "sender" || kind == "recipient" || kind == "content" || kind == "quota"
}

// deferralAdvice returns the next step for mail that is deferred with the given error kind and reply.
func deferralAdvice(kind, reply string) string {
	switch {
	case api.AdviceFor(kind, reply) != "":
		return plainWords(api.AdviceFor(kind, reply))
	case isGreylisting("", reply):
		return "No action is needed. A greylisting server accepts the mail on a later attempt."
	case FailureReason(kind, reply) == errorReasons["quota"]:
		return "Ask the recipient to free up space. Delivery is retried automatically."
	case replyCodePattern.MatchString(reply):
		return "Delivery is retried automatically. If the reply persists, contact the host’s administrator or reroute its mail."
	}
	return "Check that the host is running and reachable, or reroute its mail. Delivery resumes automatically."
}

var replyCodePattern = lazyregexp.New(`^[2-5]\d\d\b`)

// networkErrors maps the suffixes of network errors to their descriptions.
var networkErrors = map[string]string{
	"connection refused": "connection refused", "i/o timeout": "connection timed out", "no route to host": "no route to host",
	"network is unreachable": "network is unreachable", "connection reset by peer": "the connection was lost", "EOF": "the connection was lost",
}

// replyText returns a server's reply as a quotation, or a description of the error that occurred instead.
func replyText(kind, reply string) any {
	if replyCodePattern.MatchString(reply) {
		return Quoted(reply)
	}
	if reason := errorReasons[kind]; reason != "" {
		return reason
	}
	for end, meaning := range networkErrors {
		if strings.HasSuffix(reply, end) {
			return meaning
		}
	}
	if reply == "" {
		return "no response"
	}
	return Quoted(reply)
}
