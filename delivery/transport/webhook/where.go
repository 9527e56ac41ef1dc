package webhook

import (
	"errors"
	"net/url"
	"strings"
	"unicode/utf8"

	"quorumta/internal/policy"
)

// errPlace: what comes with the message makes no URL.
var errPlace = errors.New("the address cannot be used in the webhook URL")

// where is the URL for a recipient. A value is one segment of its path, or a part
// of one, one value in its query, or a part of the server's name, by where it
// stands; it never is more than that (RFC 3986, section 2.4).
func where(t *policy.Template, f *policy.Facts) (string, error) {
	filled := map[int]bool{} // the segments that have a value
	text, err := t.Fill(f, func(before, _, value string) (string, error) {
		_, rest, _ := strings.Cut(before, "://")
		switch {
		case strings.Contains(rest, "#"), strings.Contains(rest, "?"):
			// A plus sign means itself to some servers, and a space to others.
			return strings.ReplaceAll(url.QueryEscape(value), "+", "%20"), nil
		case strings.Contains(rest, "/"):
			filled[strings.Count(rest, "/")] = true
			return url.PathEscape(value), nil
		}
		if strings.ContainsFunc(value, notOfHost) {
			return "", errPlace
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
		if filled[i] && (segment == "." || segment == "..") { // it would climb (section 5.2.4)
			return "", errPlace
		}
	}
	return text, nil
}

// notOfHost reports whether no host name has a letter.
func notOfHost(r rune) bool {
	return r < utf8.RuneSelf && r != '.' && r != '-' && r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
}
