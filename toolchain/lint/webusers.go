package lint

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"quorumta/internal/textfile"
	"quorumta/mail"
	"quorumta/security/login"
)

// checkWebUsers reports the lines of the web UI's password file, and the names in its roles, that lock a user out.
func (c *tableChecker) checkWebUsers() {
	path := c.file.Web.Passwords
	if path == "" || c.file.HasStandIn("web.passwords") {
		return
	}
	text, _ := textfile.Read(path) // other checks report the error
	users := map[string]bool{}
	number := 0
	for line := range strings.Lines(string(text)) {
		number++
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		user, hash, found := strings.Cut(line, ":")
		if !found {
			user, hash, _ = strings.Cut(line, " ")
		}
		name := mail.FoldLogin(user)
		problem := cmp.Or(keyProblem(user, mail.FoldLogin, nil), webPasswordProblem(user, strings.TrimSpace(hash)))
		if problem == "" && users[name] {
			problem = "duplicate user " + name + ", who cannot log in with either password; keep only one line"
		}
		c.report(path, number, user, problem, true)
		users[name] = true
	}
	if w := &c.file.Web; len(users) > 0 && len(w.Logins) == 0 && w.OpenID == nil {
		c.checkWebRoles(users)
	}
}

// webPasswordProblem explains why a line of the password file lets nobody log in, or returns "". A locked account is intended.
func webPasswordProblem(user, hash string) string {
	const advice = "write only NAME:HASH, without quotes or a comment, and generate the hash with openssl passwd -6"
	if user == "" || hash == "" || strings.ContainsAny(user[:1], `"'`) || strings.TrimSpace(user) != user {
		return "expected NAME:HASH; " + advice
	}
	if _, err := login.ParseHash(hash, false); errors.Is(err, login.ErrUnknownHash) || errors.Is(err, login.ErrPlaintextPassword) {
		return cmp.Or(valueProblem(hash), "the hash is not valid, so this user cannot log in; "+advice)
	}
	return ""
}

// checkWebRoles reports the names in roles and teams that have no password. That is a defect only if a similar name has
// a password but no role, because a user is also revoked by removing the password. The findings count as those of a
// table, so that they never keep an edit of the password file from being loaded.
func (c *tableChecker) checkWebRoles(users map[string]bool) {
	w := &c.file.Web
	members := map[string][]string{"web.roles.viewer": w.Roles.Viewer, "web.roles.operator": w.Roles.Operator, "web.roles.admin": w.Roles.Admin}
	for i, team := range w.Teams {
		members[entryPath("web.teams", i)+".viewer"] = team.Viewer
		members[entryPath("web.teams", i)+".operator"] = team.Operator
	}
	for i := range c.file.Applications {
		members[entryPath("applications", i)+".viewer"] = c.file.Applications[i].Viewer
		members[entryPath("applications", i)+".operator"] = c.file.Applications[i].Operator
	}
	userOf := func(entry string) string { return mail.FoldLogin(strings.TrimPrefix(entry, "user:")) }
	withoutRole := maps.Clone(users)
	for _, entries := range members {
		for _, entry := range entries {
			delete(withoutRole, userOf(entry))
		}
	}
	candidates := slices.Sorted(maps.Keys(withoutRole))
	for _, path := range slices.Sorted(maps.Keys(members)) {
		for _, entry := range members[path] {
			name := userOf(entry)
			if users[name] || entry == "*" || strings.HasPrefix(entry, "group:") {
				continue
			}
			advice := "add that user with quorumta user add --web, or correct the name"
			meant := closestSpelling(name, candidates)
			if meant != "" {
				advice = "write " + meant + ", who has a password but no role"
			}
			x := conditionFinding(c.file, path, name, fmt.Sprintf("%s cannot log in, because web.passwords has no such user; %s", name, advice), meant != "")
			x.InTable = true
			c.found = append(c.found, x)
		}
	}
}
