package presenter

import (
	"net/url"
	"strings"
)

// MessageURL returns the path of a message's page.
func MessageURL(id string) string { return "/message/" + url.PathEscape(id) }

// SiteURL returns the path of a destination's page.
func SiteURL(name string) string { return "/site/" + url.PathEscape(name) }

// SuspensionURL returns the path of the page that suspends or resumes mail. operation is suspend or resume, and subject
// is login, sender or domain.
func SuspensionURL(subject, name, operation string) string {
	return "/of/" + subject + "/" + url.PathEscape(name) + "/" + operation
}

// SearchURL returns the path of the results page for a query.
func SearchURL(query string) string { return "/messages?q=" + url.QueryEscape(query) }

// Term formats a key:value search term, quoting the value if necessary.
func Term(key, value string) string {
	special := map[string]string{"reply": "*,;|/", "login": "*?,;", "application": ",;"}[key] // refused unless quoted
	if strings.ContainsAny(value, " \t\""+special) {
		value = `"` + strings.ReplaceAll(value, `"`, "") + `"`
	}
	return key + ":" + value
}

// escape escapes a value for a URL query.
func escape(value string) string { return url.QueryEscape(value) }
