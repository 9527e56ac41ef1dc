package login

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Reasons to refuse a login although the password is correct.
var (
	errAccountExpired = errors.New("the account or its password has expired")
	errLoginDisabled  = errors.New("login is disabled for the account")
)

// checkAccountStatus returns an error if the fields after the hash in text forbid logging in. It checks the
// account and password expiry of shadow(5), and the nologin field of a Dovecot passwd-file.
func checkAccountStatus(text string, now time.Time) error {
	fields := strings.Split(strings.TrimSpace(text), ":")[1:]
	if len(fields) < 6 {
		return nil
	}
	if days, ok := parseNumbers(fields); ok && len(fields) == 7 {
		today := int(now.Unix() / (24 * 60 * 60))
		changed := days[0]
		maxAge := days[2]
		after := days[4]
		end := days[5]
		if (end >= 0 && today >= end) || changed == 0 || (changed > 0 && maxAge >= 0 && today > changed+maxAge+max(after, 0)) {
			return errAccountExpired
		}
		return nil
	}
	extra := strings.Fields(strings.Join(fields[5:], ":"))
	has := func(name string) bool {
		return slices.ContainsFunc(extra, func(word string) bool { key, _, _ := strings.Cut(word, "="); return key == name })
	}
	if has("nologin") && !has("proxy") && !has("proxy_maybe") && !has("host") {
		return errLoginDisabled
	}
	return nil
}

// parseNumbers parses fields as integers, with -1 for an empty field. ok is false if any field is not numeric.
func parseNumbers(fields []string) (all []int, ok bool) {
	for _, f := range fields {
		n := -1
		if f != "" {
			var err error
			n, err = strconv.Atoi(f)
			if err != nil {
				return nil, false
			}
		}
		all = append(all, n)
	}
	return all, true
}
