package rollout

import (
	"context"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/textfile"
	"quorumta/mail"
	"quorumta/policy"
)

// liftedRestrictions returns a question if a login, API key or credential would keep working without a restriction that it has now.
func (v *review) liftedRestrictions(ctx context.Context) []api.Question {
	current, err := v.r.currentVersion(ctx, v.h)
	if err != nil || current.SettingsDigest == v.shared.SettingsDigest {
		return nil // checkUserChanges has objected to the error
	}
	before, err := v.r.inspect(current)
	after, secondErr := v.r.inspect(v.shared)
	if err != nil || secondErr != nil {
		return nil // validation reports the error
	}
	lifted := findLiftedRestrictions(before, after, v.r.o.CountCredentials(), func() (*config.File, error) {
		f, _, err := v.r.load(v.shared.Text)
		return f, err
	})
	if len(lifted) == 0 {
		return nil
	}
	return api.NewQuestions(api.QuestionLiftRestrictions,
		"these credentials would keep working without their restrictions, so remove them too if they are retired: "+abbreviate(lifted))
}

// findLiftedRestrictions names the credentials that lose a restriction and still work. issued counts those of
// "app credential" by application. load returns after with its compiled rules, which few changes need.
func findLiftedRestrictions(before, after *config.File, issued map[string]int, load func() (*config.File, error)) (lifted []string) {
	for _, old := range before.Logins {
		if old.Senders != "" && slices.ContainsFunc(after.Logins, func(l value.Login) bool { return l.Name == old.Name && l.Senders == "" }) {
			lifted = append(lifted, "the logins of "+old.Name+" (senders)")
		}
	}
	entries := entriesByAccount(after)
	lost := map[credential][]string{}
	for account, old := range entriesByAccount(before) {
		kept := restrictionsOf(entries[account], account)
		if keys := slices.DeleteFunc(restrictionsOf(old, account), func(key string) bool { return slices.Contains(kept, key) }); len(keys) > 0 {
			lost[account] = keys
		}
	}
	if len(lost) == 0 {
		return lifted
	}
	loaded, err := load()
	if err != nil {
		loaded = nil // every account may then be able to relay
	}
	exists := accountFinder(after)
	for account := range lost {
		hasEntry := entries[account] != nil
		works := exists(account) && (hasEntry || loaded == nil || mayRelay(loaded, account.User))
		if account.Realm == issuedRealm {
			works = hasEntry && issued[account.User] > 0
		}
		if works {
			lifted = append(lifted, restrictedKinds[account.Realm]+account.User+" ("+strings.Join(lost[account], ", ")+")")
		}
	}
	slices.Sort(lifted)
	return lifted
}

// issuedRealm is the realm of the credentials of "app credential", which work only while their application has an entry.
const issuedRealm = "applications"

// restrictedKinds names the accounts of the realms that can send mail.
var restrictedKinds = map[string]string{"api.keys": "API key ", "logins": "login ", issuedRealm: "the credentials of "}

// entriesByAccount returns the entry that each account would identify. The keys have no secret.
func entriesByAccount(f *config.File) map[credential]*value.Application {
	entries := map[credential]*value.Application{}
	for i := range f.Applications {
		a := &f.Applications[i]
		entries[credential{Realm: "api.keys", User: a.Name}] = a
		entries[credential{Realm: issuedRealm, User: a.Name}] = a
		for _, user := range a.Users {
			entries[credential{Realm: "logins", User: mail.FoldLogin(user)}] = a
		}
	}
	return entries
}

// restrictionsOf returns the keys with which an entry limits an account. a may be nil.
func restrictionsOf(a *value.Application, account credential) (keys []string) {
	if a == nil {
		return nil
	}
	for key, isSet := range map[string]bool{
		"senders":           a.Senders != nil,
		"recipient_domains": len(a.RecipientDomains) > 0,
		"only_from":         len(a.OnlyFrom) > 0 || (account.Realm == issuedRealm && len(a.Clients) > 0),
		"quota":             a.Messages != "" || a.Recipients != "",
		"sandbox":           a.Sandbox != nil,
	} {
		if isSet {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// accountFinder returns a function that reports whether f may have an account. A database, a directory and an unreadable
// file may have any.
func accountFinder(f *config.File) func(credential) bool {
	accounts := map[credential]bool{}
	unknownRealms := map[string]bool{"logins": slices.ContainsFunc(f.Logins, func(l value.Login) bool { return !listsUsersInFiles(f, l) })}
	for _, ref := range f.FileRefs() {
		realm := realmOf(f, ref)
		if restrictedKinds[realm] == "" {
			continue
		}
		paths, err := ref.Files()
		unknownRealms[realm] = unknownRealms[realm] || err != nil
		for _, path := range paths {
			text, err := textfile.Read(path)
			unknownRealms[realm] = unknownRealms[realm] || err != nil
			for _, c := range parseCredentials(realm, text) {
				accounts[credential{Realm: realm, User: mail.FoldLogin(c.User)}] = true
			}
		}
	}
	return func(account credential) bool { return accounts[account] || unknownRealms[account.Realm] }
}

// listsUsersInFiles reports whether a backend takes all its passwords from files.
func listsUsersInFiles(f *config.File, l value.Login) bool {
	references := tableReference.FindAllStringSubmatch(l.Password, -1)
	return len(references) > 0 && !slices.ContainsFunc(references, func(m []string) bool {
		return !slices.ContainsFunc(f.Lookups, func(table config.Lookup) bool { return table.Name == m[1]+m[2] && table.File != "" })
	})
}

// mayRelay reports whether a rule of f can accept the mail of a login or API key for an outside domain.
func mayRelay(f *config.File, user string) bool {
	input := &policy.Input{Rcpt: mail.Address{Local: "anybody", Domain: "outside.invalid"}}
	input.Login = user
	input.Queries = policy.NewOfflineCache()
	p := policy.PartialEvaluator{Env: f.Env(), Input: input, KnownVariables: []string{"client.login", "rcpt.domain"}}
	return slices.ContainsFunc(f.Policy.RCPT, func(rule value.Rule) bool {
		canMatch, _ := p.EvalCondition(rule.If)
		return canMatch && !rule.DryRun && (rule.Action == string(policy.Accept) || rule.Verdict != "")
	})
}
