package netutil

import (
	"errors"
	"net/url"
	"strings"
)

// The path and query of a URL often contain a token. Errors and replies must omit them, because viewers read those in
// the history, and senders in bounces.

// WithoutURL returns the cause of an error that quotes a URL, and any other error unchanged.
func WithoutURL(err error) error {
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		return urlErr.Err
	}
	return err
}

// minRedactedLen is the length of the shortest part of a URL that is redacted. A shorter one would match by chance.
const minRedactedLen = 8

// RedactTarget removes the path and the query parameters of u from a server's text, such as "Cannot POST /TOKEN".
func RedactTarget(text string, u *url.URL) string {
	parts := append([]string{strings.TrimRight(u.EscapedPath(), "/"), u.Path}, strings.Split(u.RawQuery, "&")...)
	for _, part := range parts {
		if len(part) >= minRedactedLen {
			text = strings.ReplaceAll(text, part, "[redacted]")
		}
	}
	return text
}
