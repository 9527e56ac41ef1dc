package hash

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Why somebody does not log in whose password is right.
var (
	ErrExpired = errors.New("the account or its password has expired")
	ErrNoLogin = errors.New("login is disabled for the account")
)

// Barred tells what the fields behind a hash say of the account: nil where it may log in. Those of
// shadow(5) have the days on which account and password end, and those of Dovecot's passwd-file
// may have the word nologin.
func Barred(text string, now time.Time) error {
	fields := strings.Split(strings.TrimSpace(text), ":")[1:]
	if len(fields) < 6 {
		return nil
	}
	if days, ok := numbers(fields); ok && len(fields) == 7 {
		today := int(now.Unix() / (24 * 60 * 60))
		changed, most, after, end := days[0], days[2], days[4], days[5]
		if end >= 0 && today >= end || changed == 0 || changed > 0 && most >= 0 && today > changed+most+max(after, 0) {
			return ErrExpired
		}
		return nil
	}
	extra := strings.Fields(strings.Join(fields[5:], ":"))
	has := func(name string) bool {
		return slices.ContainsFunc(extra, func(word string) bool { key, _, _ := strings.Cut(word, "="); return key == name })
	}
	if has("nologin") && !has("proxy") && !has("proxy_maybe") && !has("host") {
		return ErrNoLogin
	}
	return nil
}

// numbers reads fields that are all numbers or empty, which is -1.
func numbers(fields []string) (all []int, ok bool) {
	for _, f := range fields {
		n := -1
		if f != "" {
			var err error
			if n, err = strconv.Atoi(f); err != nil {
				return nil, false
			}
		}
		all = append(all, n)
	}
	return all, true
}
