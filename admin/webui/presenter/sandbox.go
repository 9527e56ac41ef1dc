package presenter

import "quorumta/admin/api"

// AppSandbox is the part of an application's page about its sandbox.
type AppSandbox struct {
	Summary Line
	// Caught holds the newest messages that it has caught.
	Caught []SearchRow
}

// newAppSandbox describes the sandbox of an application. It returns nil if there is none.
func newAppSandbox(c Clock, a *api.ApplicationStatus) *AppSandbox {
	s := a.Sandbox
	if s == nil {
		return nil
	}
	all := SearchURL(Term("application", a.Name) + " is:sandboxed")
	out := &AppSandbox{Summary: NewLine("This application’s ", s.Describe(), ". The sandbox has ", TextLink(all, s.DescribeCaught()), ".")}
	for i := range s.Caught {
		out.Caught = append(out.Caught, foundRow(c, &s.Caught[i]))
	}
	return out
}
