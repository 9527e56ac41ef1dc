package reload

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/toolchain/relaycheck"
)

// safetyProfile holds the properties of a configuration that the guards compare. It has no secrets.
type safetyProfile struct {
	Listeners []listenerProfile `json:"listeners,omitempty"`
	// RelayCheck has judged whether the listeners are open.
	RelayCheck relaycheck.Version `json:"relay_check,omitempty"`
	// Addresses lists all addresses that the node listens on.
	Addresses []string `json:"addresses,omitempty"`
	NoMail    bool     `json:"no_mail,omitempty"`
	// Keys says for each signing key whether it is usable.
	Keys    map[string]bool `json:"keys,omitempty"`
	Revoked []string        `json:"revoked,omitempty"`
}

// listenerProfile is the part of a profile that describes one listener.
type listenerProfile struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Proxy   string `json:"proxy,omitempty"`
	Open    bool   `json:"open,omitempty"`
}

// buildResult is the result of building a configuration.
type buildResult struct {
	// file is nil if err has kept it from being loaded.
	file *config.File
	err  error
	Findings
	keys *signingKeySet
	// cachedDefects caches the result of Defects.
	cachedDefects []strict.Finding
	// exampleFailures caches the result of Options.Examples once ranExamples is set.
	exampleFailures []string
	ranExamples     bool
}

// startError returns the error that would keep a node from starting, or nil.
func (o *buildResult) startError() error {
	if o.err == nil && len(o.Fatal) > 0 {
		return o.Fatal.Sorted()
	}
	return o.err
}

// defects returns the harmful findings of a configuration that has been loaded, and otherwise nil.
func (o *buildResult) defects() []strict.Finding {
	if o.Defects != nil {
		o.cachedDefects = o.Defects()
		o.Defects = nil
	}
	return o.cachedDefects
}

// profile returns the profile of a configuration that has been loaded.
func (o *buildResult) profile() *safetyProfile {
	p := &safetyProfile{
		RelayCheck: relaycheck.VersionCurrent, Addresses: listenAddresses(o.file), NoMail: o.NoMailReason != "", Keys: o.keys.Usable(), Revoked: o.RevokedUsers,
	}
	for _, l := range o.file.Listeners {
		p.Listeners = append(p.Listeners, listenerProfile{l.Name, l.Address, l.Proxy, o.OpenRelays[l.Name] != ""})
	}
	return p
}

// openedRelays describes the listeners that were closed or absent, and are now open relays.
func (o *buildResult) openedRelays(previous *safetyProfile) (found []string) {
	if o.file == nil || previous == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(o.OpenRelays)) {
		wasOpen := func(old listenerProfile) bool {
			renamed := slices.ContainsFunc(o.file.Listeners, func(l value.Listener) bool { return l.Name == name && l.Address == old.Address })
			return old.Open && (old.Name == name || renamed)
		}
		if !slices.ContainsFunc(previous.Listeners, wasOpen) {
			found = append(found, strings.TrimPrefix(o.OpenRelays[name], o.file.Path()+": "))
		}
	}
	return found
}

// losses describes the protections, listeners and keys that a loaded configuration lacks.
func (o *buildResult) losses(previous *safetyProfile) (found []string) {
	old := &config.File{}
	for _, l := range previous.Listeners {
		old.Listeners = append(old.Listeners, value.Listener{Name: l.Name, Address: l.Address, Proxy: l.Proxy})
	}
	found = slices.Concat(listenerHazards(old, o.file), o.keys.LostSince(previous.Keys))
	if o.NoMailReason != "" && !previous.NoMail {
		found = append(found, "this configuration would stop all mail: "+o.NoMailReason)
	}
	for _, user := range without(o.RevokedUsers, previous.Revoked) {
		found = append(found, "this configuration restores the revoked credentials of "+user)
	}
	return found
}

// errorMessages returns the errors in err without their positions, which an unrelated edit would change.
func errorMessages(err error) (all []string) {
	configErrs, ok := errors.AsType[strict.ConfigErrors](err)
	if !ok && err != nil {
		return []string{err.Error()}
	}
	for _, configErr := range configErrs {
		all = append(all, configErr.Message)
	}
	return all
}

// without returns the elements of list that others lacks.
func without(list, others []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(x string) bool { return slices.Contains(others, x) })
}
