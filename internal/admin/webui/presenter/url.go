package presenter

import (
	"net/url"
	"strings"
)

// MessageURL is the page of a message.
func MessageURL(id string) string { return "/message/" + url.PathEscape(id) }

// SiteURL is the page of a site.
func SiteURL(name string) string { return "/site/" + url.PathEscape(name) }

// OrderURL is the page that has some mail wait, or go on: order is suspend or resume, subject
// login, sender or domain.
func OrderURL(subject, name, order string) string {
	return "/of/" + subject + "/" + url.PathEscape(name) + "/" + order
}

// SearchURL is the page with what a search finds.
func SearchURL(query string) string { return "/messages?q=" + url.QueryEscape(query) }

// Term writes a value into a search so that it is one word there.
func Term(key, value string) string {
	if strings.ContainsAny(value, " \t\"") {
		value = `"` + strings.ReplaceAll(value, `"`, "") + `"`
	}
	return key + ":" + value
}

// escape writes a value into the query of a URL.
func escape(value string) string { return url.QueryEscape(value) }
