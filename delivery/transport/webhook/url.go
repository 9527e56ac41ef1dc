package webhook

import (
	"errors"
	"net/url"
	"strings"
	"unicode/utf8"

	"quorumta/policy"
)

// errUnsafeURL means that a value from the message cannot be inserted into the URL safely.
var errUnsafeURL = errors.New("the address cannot be used in the webhook URL")

// expandURL returns the URL for a recipient. Each value is escaped or validated for its position, so that it
// cannot extend beyond a path segment, a query value or the host name (RFC 3986, section 2.4).
func expandURL(t *policy.Template, f *policy.Input) (string, error) {
	filled := map[int]bool{} // the path segments that contain a value
	text, err := t.EvalEscaped(f, func(before, _, value string) (string, error) {
		_, rest, _ := strings.Cut(before, "://")
		switch {
		case strings.Contains(rest, "#"), strings.Contains(rest, "?"):
			// Servers disagree on whether a plus sign means a space.
			return strings.ReplaceAll(url.QueryEscape(value), "+", "%20"), nil
		case strings.Contains(rest, "/"):
			filled[strings.Count(rest, "/")] = true
			return url.PathEscape(value), nil
		}
		if strings.ContainsFunc(value, invalidInHost) {
			return "", errUnsafeURL
		}
		return value, nil
	})
	if err != nil {
		return "", err
	}
	_, rest, _ := strings.Cut(text, "://")
	path, _, _ := strings.Cut(rest, "#")
	path, _, _ = strings.Cut(path, "?")
	for i, segment := range strings.Split(path, "/") {
		if filled[i] && (segment == "." || segment == "..") { // path traversal (section 5.2.4)
			return "", errUnsafeURL
		}
	}
	return text, nil
}

// invalidInHost reports whether r is an ASCII character that is not allowed in a host name.
func invalidInHost(r rune) bool {
	return r < utf8.RuneSelf && r != '.' && r != '-' && r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
}
