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
	// A shadow entry has seven numeric fields after the hash, in days, with -1 for an empty one.
	if days, ok := parseNumbers(fields); ok && len(fields) == 7 {
		today := int(now.Unix() / (24 * 60 * 60))
		lastChange := days[0]
		maxAge := days[2]
		inactivityDays := days[4]
		expiryDay := days[5]
		if (expiryDay >= 0 && today >= expiryDay) || lastChange == 0 || (lastChange > 0 && maxAge >= 0 && today > lastChange+maxAge+max(inactivityDays, 0)) {
			return errAccountExpired
		}
		return nil
	}
	extra := strings.Fields(strings.Join(fields[5:], ":"))
	has := func(name string) bool {
		return slices.ContainsFunc(extra, func(word string) bool { key, _, _ := strings.Cut(word, "="); return key == name })
	}
	// With proxy or host, nologin has a different meaning.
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
