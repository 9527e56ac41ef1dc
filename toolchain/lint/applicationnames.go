package lint

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/applications"
)

// applicationNames returns the names that message.application can have. It returns nil if there are no entries, or if an
// API key or a computed name may add others.
func applicationNames(f *config.File) map[string]bool {
	if len(f.Applications) == 0 || f.API.Keys != "" {
		return nil
	}
	names := map[string]bool{}
	for i := range f.Applications {
		names[f.Applications[i].Name] = true
	}
	for _, r := range slices.Concat(f.Policy.Connect, f.Policy.RCPT, f.Policy.Content) {
		if config.HasExpression(r.Application) {
			return nil
		}
		if r.Application != "" {
			names[strings.ToLower(r.Application)] = true
		}
	}
	return names
}

// missingApplication says why no mail has some application. It is the zero value if some may.
type missingApplication struct {
	// replacement is the name that is probably meant, or "".
	reason, replacement string
	// isCertain is false if the name may be intended.
	isCertain bool
}

// findMissingApplication reports whether no new mail can belong to the application that text names.
func (d *definitions) findMissingApplication(text string) missingApplication {
	application, err := mail.ParseApplication(text)
	if err != nil {
		return missingApplication{}
	}
	var client applications.Client
	switch application.Kind {
	case mail.KindLogin:
		client.Login = application.Name
	case mail.KindClient:
		client.Addr, _ = netip.ParseAddr(application.Name) // it has been formatted
	case mail.KindNamed:
		return d.findUndeclaredName(application.Name)
	}
	if e := d.file.ApplicationSet().Identify(client); e != nil {
		return missingApplication{reason: "that client belongs to application " + e.Name, replacement: e.Name, isCertain: true}
	}
	return missingApplication{}
}

// findUndeclaredName implements findMissingApplication for a plain name.
func (d *definitions) findUndeclaredName(name string) missingApplication {
	if d.applications == nil || d.applications[name] {
		return missingApplication{}
	}
	suggestion := closestSpelling(name, slices.Sorted(maps.Keys(d.applications)))
	// The application may have been removed while its mail is queued, or have a key on another node.
	isMisspelled := isMisspelling(name, suggestion)
	if d.foreignKeys && !isMisspelled {
		return missingApplication{}
	}
	return missingApplication{reason: "no application has that name", replacement: suggestion, isCertain: isMisspelled && !d.foreignKeys}
}

// checkApplication is like checkValue for a test of message.application in the expression at path.
func (d *definitions) checkApplication(path string, t literalTest) (message string, isCertain bool) {
	if t.function != policy.Equals || t.conversion != "" || strings.HasPrefix(path, "policy.connect") { // no entry applies yet
		return "", false
	}
	missing := d.findMissingApplication(t.literal)
	if missing.reason == "" {
		return "", false
	}
	advice := "declare it under applications, or remove the test"
	if missing.replacement != "" {
		advice = "write " + t.withLiteral(missing.replacement).String()
	}
	return t.neverMatches(missing.reason, "").reason + "; " + advice, missing.isCertain
}

// referenceFindings warns about the entries of expect_mail and web.teams that name an application which gets no mail.
func (d *definitions) referenceFindings() (all []strict.Finding) {
	check := func(path, name string) {
		missing := d.findMissingApplication(name)
		if missing.reason == "" {
			return
		}
		advice := "declare it under applications, or remove it here"
		if missing.replacement != "" {
			advice = "write " + missing.replacement
		}
		message := fmt.Sprintf("no new mail belongs to %s, because %s; %s", name, missing.reason, advice)
		all = append(all, conditionFinding(d.file, path, name, message, false))
	}
	for i, e := range d.file.ExpectMail {
		check(entryPath("expect_mail", i)+".application", e.Application)
	}
	for i, team := range d.file.Web.Teams {
		for _, name := range team.Applications {
			check(entryPath("web.teams", i)+".applications", name)
		}
	}
	return all
}
