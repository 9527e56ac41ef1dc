package node

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/node/rollout"
	"quorumta/policy/applications"
)

// callAccounts is the RPC that returns the logins, API keys and web users of a node.
const callAccounts rpc.Method[struct{}, []api.Account] = "access.accounts"

// accountDirectory lists the accounts in the nodes' files, with what the configuration lets them do.
type accountDirectory struct {
	*rollout.AccountWatcher
	cluster  *cluster.Node
	config   func() *config.File
	activity *alert.Activity
}

// newAccountDirectory returns the accounts of a node, and registers their RPC. The cluster must not be running yet.
func newAccountDirectory(watcher *rollout.AccountWatcher, c *cluster.Node, activity *activityRecorder) accountDirectory {
	d := accountDirectory{AccountWatcher: watcher, cluster: c, config: activity.runningConfig.Load, activity: activity.Activity}
	callAccounts.Handle(c, func(context.Context, struct{}) ([]api.Account, error) { return d.listLocal() })
	return d
}

// recordLostGrants ends the web sessions of the users who have been removed from the password file.
func (r *webServices) recordLostGrants() {
	if r.authenticator != nil {
		r.authenticator.RecordLostGrants()
	}
}

// list implements admin.Accounts.List. It asks every node, because each can have files of its own.
func (d *accountDirectory) list(ctx context.Context) (all []api.Account, missing []string) {
	ctx, cancel := context.WithTimeout(ctx, userLookupTimeout)
	defer cancel()
	byNode := callOthers(ctx, d.cluster, callAccounts, struct{}{})
	if local, err := d.listLocal(); err == nil {
		byNode[d.cluster.Name()] = local
	}
	type identity struct{ kind, name, id, permissions string }
	positions := map[identity]int{}
	responding := 0
	for _, n := range d.cluster.Nodes() {
		accounts, hasResponded := byNode[n.Name]
		switch {
		case n.Witness:
			continue
		case !hasResponded:
			missing = append(missing, "the logins, API keys and web users of "+n.Name+" are unknown; it is down, outdated or cannot read their files")
			continue
		}
		responding++
		for _, a := range accounts {
			id := identity{a.Kind, a.Name, a.ID, a.Permissions}
			if _, isKnown := positions[id]; !isKnown {
				positions[id] = len(all)
				all = append(all, a)
			}
			merged := &all[positions[id]]
			merged.Nodes = append(merged.Nodes, n.Name)
			if a.LastUsed != nil && (merged.LastUsed == nil || a.LastUsed.After(merged.LastUsed.Time)) {
				merged.LastUsed = a.LastUsed
			}
		}
	}
	for i := range all {
		if len(all[i].Nodes) == responding {
			all[i].Nodes = nil
		}
	}
	return all, missing
}

// listLocal returns the accounts of this node.
func (d *accountDirectory) listLocal() (all []api.Account, err error) {
	accounts, err := d.Accounts()
	if err != nil {
		return nil, err
	}
	f := d.config()
	var webUsers []string
	for a, details := range accounts {
		row := api.Account{Kind: a.Kind, Name: a.Name, ID: a.KeyID}
		var lastUsed time.Time
		switch a.Kind {
		case api.AccountWebUser:
			webUsers = append(webUsers, a.Name)
			continue
		case api.AccountAPIKey:
			row.Application = a.Name
			row.Permissions = describeSending(f, f.ApplicationSet().ByName(a.Name), false)
			lastUsed = d.activity.LastKeyUse(a.KeyID)
		case api.AccountLogin:
			entry := f.ApplicationSet().Identify(applications.Client{Login: a.Name})
			if entry != nil {
				row.Application = entry.Name
			}
			row.Permissions = describeLogin(f, details.Backends, describeSending(f, entry, false))
			lastUsed = d.activity.LastLoginUse(mail.FoldLogin(a.Name))
		default:
			row.Permissions = "its users, who cannot be listed: " + describeLogin(f, details.Backends, "send what their entries or policy.rcpt accept")
		}
		if !lastUsed.IsZero() {
			row.LastUsed = &api.Time{Time: lastUsed}
		}
		all = append(all, row)
	}
	if f.Web.Listen == "" {
		return all, nil
	}
	roles := webRoles(f).ByName(webUsers)
	for _, name := range slices.Sorted(maps.Keys(roles)) {
		kind := api.AccountWebRole
		if _, hasPassword := accounts[rollout.Account{Kind: api.AccountWebUser, Name: name}]; hasPassword {
			kind = api.AccountWebUser
		}
		all = append(all, api.Account{Kind: kind, Name: name, Permissions: roles[name].Describe()})
	}
	return all, nil
}

// listNames returns the sorted names of this node's API keys and logins.
func (d *accountDirectory) listNames() (keys, logins []string, err error) {
	accounts, err := d.Accounts()
	for a := range accounts {
		switch a.Kind {
		case api.AccountAPIKey:
			keys = append(keys, a.Name)
		case api.AccountLogin:
			logins = append(logins, a.Name)
		}
	}
	slices.Sort(keys)
	slices.Sort(logins)
	return slices.Compact(keys), logins, err
}

// describeCredential implements admin.Accounts.DescribeCredential.
func (d *accountDirectory) describeCredential(application string) string {
	f := d.config()
	entry := f.ApplicationSet().ByName(application)
	if entry == nil {
		return "none, because the application has no entry"
	}
	return describeSending(f, entry, true)
}

// describeLogin says what a user of the named backends may do. sending applies if a listener offers one of them.
func describeLogin(f *config.File, backends []string, sending string) string {
	hasBackend := func(names []string) bool {
		return slices.ContainsFunc(backends, func(name string) bool { return slices.Contains(names, name) })
	}
	var parts []string
	if slices.ContainsFunc(f.Listeners, func(l value.Listener) bool { return hasBackend(l.Logins) }) {
		parts = append(parts, sending)
		if slices.ContainsFunc(f.Logins, func(l value.Login) bool { return l.Senders != "" && slices.Contains(backends, l.Name) }) {
			parts = append(parts, "only the senders that its backend allows")
		}
	} else if !slices.Contains(backends, api.OpenIDBackend) {
		parts = append(parts, "if a listener offered its backend: "+sending)
	}
	if hasBackend(f.Web.Logins) || slices.Contains(backends, api.OpenIDBackend) {
		parts = append(parts, "log in to the web UI with a web role")
	}
	return strings.Join(parts, "; ")
}

// describeSending says which mail a client with an entry may send. entry is nil if it has none. isCredential is
// false for the logins and keys in files.
func describeSending(f *config.File, entry *applications.Entry, isCredential bool) string {
	if entry == nil {
		return "send what policy.rcpt accepts, without an entry"
	}
	a := &f.Applications[slices.IndexFunc(f.Applications, func(a value.Application) bool { return a.Name == entry.Name })]
	parts := []string{"send as application " + a.Name + " from any sender"}
	if entry.RestrictsSenders() {
		parts = []string{"send as application " + a.Name + " from " + strings.Join(a.Senders, ", ")}
	}
	if len(a.RecipientDomains) > 0 {
		parts = append(parts, "only to "+strings.Join(a.RecipientDomains, ", "))
	}
	networks := a.OnlyFrom
	if len(networks) == 0 && isCredential {
		networks = a.Clients
	}
	if len(networks) > 0 {
		parts = append(parts, "only from the networks "+strings.Join(networks, ", "))
	}
	if a.Sandbox != nil {
		parts = append(parts, "sandboxed")
	}
	return strings.Join(parts, "; ")
}
