package config

import (
	"slices"

	"quorumta/policy"
)

// nextHopVariables are the variables through which expressions select credentials by next hop.
var nextHopVariables = []string{"site.hosts", "rcpt.data"}

// SelectsByHost reports whether the expressions of an auth entry tie its credentials to hosts. A lookup does not if it
// also tries a key that is the same for every host, or has a default.
func (f *File) SelectsByHost(login *RelayLogin) bool {
	analyzer := f.Env().NewAnalyzer()
	servesAnyHost := func(use policy.TableUse) bool { return use.HasDefault || !use.KeyUses(nextHopVariables...) }
	isTied := func(a *policy.Analysis) bool {
		return a.Uses(nextHopVariables...) && !slices.ContainsFunc(a.TableUses, servesAnyHost)
	}
	return analyzer.Analyze(login.If).Uses(nextHopVariables...) ||
		slices.ContainsFunc(slices.Concat(analyzer.AnalyzeTemplate(login.User), analyzer.AnalyzeTemplate(login.Password)), isTied)
}
