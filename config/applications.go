package config

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/applications"
)

// ApplicationSet returns the compiled entries of the applications section. It is nil if there are none.
func (f *File) ApplicationSet() *applications.Set { return f.applicationSet }

// applicationNameHint describes the valid names of applications.
const applicationNameHint = "use up to 63 letters, digits, dots and hyphens, starting and ending with a letter or digit"

// applicationChecker validates and compiles the applications section.
type applicationChecker struct {
	*checker
	// owners maps each user, network and file of networks to the application that has listed it.
	owners map[string]string
}

// checkApplications validates the applications section, and stores its compiled form in the file.
func (c *checker) checkApplications() {
	if len(c.file.Applications) == 0 {
		return
	}
	x := applicationChecker{c, map[string]string{}}
	names := map[string]bool{}
	entries := make([]*applications.Entry, len(c.file.Applications))
	for i := range c.file.Applications {
		a := &c.file.Applications[i]
		path := "applications[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, a.Name, names)
		entries[i] = x.compileEntry(path, a)
	}
	if c.file.env != nil {
		c.file.applicationSet = applications.NewSet(entries, c.file.env)
	}
}

// compileEntry validates and compiles one application.
func (c applicationChecker) compileEntry(path string, a *value.Application) *applications.Entry {
	switch lower := strings.ToLower(a.Name); {
	case a.Name == "" || mail.ValidApplicationName(a.Name): // checkConstraints reports a missing name
	case mail.ValidApplicationName(lower):
		c.errorAt(path+".name", "the name of an application must be lowercase", "write "+lower)
	default:
		c.errorAt(path+".name", strconv.Quote(a.Name)+" is not a valid application name", applicationNameHint)
	}
	e := &applications.Entry{
		Name: a.Name, Users: a.Users, MaxMessageBytes: int64(a.MaxSize), Router: a.Router, Sandbox: c.compileSandbox(path+".sandbox", a.Name, a.Sandbox),
		Senders:    c.compileSenders(path+".senders", a.Senders),
		Messages:   c.compileLimit(path+".messages", a.Messages),
		Recipients: c.compileLimit(path+".recipients", a.Recipients),
	}
	e.Contacts = c.compileContacts(path+".contact", a.Contact)
	e.RecipientDomains = c.compileDestinations(path+".recipient_domains", a.RecipientDomains)
	if a.RecipientDomains != nil && len(a.RecipientDomains) == 0 {
		c.errorAt(path+".recipient_domains", `"recipient_domains" is empty`, "list domains, or remove the key to allow any recipient")
	}
	for i, client := range a.Clients {
		c.addClient(path+".clients["+strconv.Itoa(i)+"]", client, e)
	}
	e.OnlyFrom = c.compileOnlyFrom(path+".only_from", a.OnlyFrom)
	for i, user := range a.Users {
		at := path + ".users[" + strconv.Itoa(i) + "]"
		if _, err := mail.ParseApplication("login:" + user); err != nil {
			c.errorAt(at, strconv.Quote(user)+" is not a valid user name", "")
			continue
		}
		c.claim(at, "the user "+mail.FoldLogin(user), e)
	}
	return e
}

// claim records that a client belongs to e, and reports an error if it belongs to another entry. client is its description.
func (c applicationChecker) claim(path, client string, e *applications.Entry) {
	owner, taken := c.owners[client]
	if !taken {
		c.owners[client] = e.Name
	} else if owner != e.Name {
		c.errorAt(path, client+" is in both application "+owner+" and application "+e.Name, "remove it from one of them")
	}
}

// addClient adds an address, a network or the name of a net to e.
func (c applicationChecker) addClient(path, client string, e *applications.Entry) {
	if name, network := c.parseClient(path, client); name != "" {
		c.addNamedNetwork(path, name, e)
	} else if netip.Prefix(network).IsValid() {
		e.Networks = append(e.Networks, c.claimNetwork(path, network, e))
	}
}

// parseClient returns the name of the net, or else the network, that client stands for. If it is neither, it reports an
// error and returns zero values.
func (c applicationChecker) parseClient(path, client string) (name string, network value.Prefix) {
	name = client
	if c.file.Nets[name] == nil {
		name = strings.TrimPrefix(client, "nets.") // as conditions write it
	}
	if c.file.Nets[name] != nil {
		return name, network
	}
	switch err := network.Parse(client); {
	case err == nil:
		return "", network
	case policy.CheckName(name) == nil:
		c.errorAt(path, "unknown network "+name, `write an IP address, a network such as 10.20.0.0/16, or a name that is defined under "nets"`)
	default:
		c.errorAt(path, strconv.Quote(client)+" is not a valid client", err.Error())
	}
	return "", value.Prefix{}
}

// compileOnlyFrom validates and compiles the networks from which an application may log in. It returns nil if they are not
// restricted.
func (c applicationChecker) compileOnlyFrom(path string, list []string) *applications.Networks {
	if list == nil {
		return nil
	}
	if len(list) == 0 {
		c.errorAt(path, `"only_from" is empty`, "list networks, or remove the key")
	}
	networks := new(applications.Networks)
	for i, item := range list {
		if name, network := c.parseClient(path+"["+strconv.Itoa(i)+"]", item); name != "" {
			networks.Names = append(networks.Names, name)
		} else {
			networks.Prefixes = append(networks.Prefixes, policy.CanonicalPrefix(netip.Prefix(network)))
		}
	}
	return networks
}

// claimNetwork is claim for a network. It returns the network in canonical form.
func (c applicationChecker) claimNetwork(path string, network value.Prefix, e *applications.Entry) netip.Prefix {
	canonical := policy.CanonicalPrefix(netip.Prefix(network))
	if canonical.IsSingleIP() {
		c.claim(path, "the client "+canonical.Addr().String(), e)
	} else if canonical.IsValid() { // the decoder has reported any other
		c.claim(path, "the network "+canonical.String(), e)
	}
	return canonical
}

// addNamedNetwork adds an entry of nets to e. Its inline parts become fixed networks, unless an exception precedes them.
func (c applicationChecker) addNamedNetwork(path, name string, e *applications.Entry) {
	parts := c.file.Nets[name].Include
	if parts == nil {
		parts = []string{name}
	}
	var exceptions []value.Prefix
	hasException := false
	for _, item := range parts {
		partName, isException := strings.CutPrefix(item, "!")
		part := c.file.Nets[partName]
		switch {
		case part == nil: // checkIncludedNets has reported it
		case isException:
			hasException = true
			exceptions = append(exceptions, part.List...)
		case part.File != "":
			if !hasException {
				c.claim(path, "the list of networks in "+part.File, e)
				e.NamedNetworks = append(e.NamedNetworks, partName)
			}
		default:
			for _, network := range part.List {
				if slices.ContainsFunc(exceptions, func(x value.Prefix) bool { return coversPrefix(x, network) }) {
					continue
				}
				if canonical := c.claimNetwork(path, network, e); canonical.IsValid() && !hasException {
					e.Networks = append(e.Networks, canonical)
				}
			}
		}
	}
	if hasException {
		c.claim(path, "the network "+name, e)
		e.NamedNetworks = append(e.NamedNetworks, name)
	}
}

// coversPrefix reports whether outer contains all of inner.
func coversPrefix(outer, inner value.Prefix) bool {
	return netip.Prefix(outer).Bits() <= netip.Prefix(inner).Bits() && netip.Prefix(outer).Overlaps(netip.Prefix(inner))
}

// compileSenders validates and compiles the senders of an application. It returns nil if they are not restricted.
func (c applicationChecker) compileSenders(path string, list []string) *applications.Senders {
	if list == nil {
		return nil
	}
	if len(list) == 0 {
		c.errorAt(path, `"senders" is empty`, "list addresses or domains, or remove the key to allow any sender")
	}
	senders := new(applications.Senders)
	for i, item := range list {
		if err := senders.Add(item); err != nil {
			c.errorAt(path+"["+strconv.Itoa(i)+"]", err.Error(),
				"write an address, in whose local part * stands for any text, a domain, .DOMAIN for its subdomains, or <NAME> for a sender without a domain")
		}
	}
	return senders
}

// compileLimit validates and parses a rate limit of an application. It returns nil if text is "".
func (c applicationChecker) compileLimit(path, text string) *applications.Limit {
	if text == "" {
		return nil
	}
	count, window, err := value.ParseRate(text)
	err = cmp.Or(err, value.Limit{}.CheckWhole(text))
	if err != nil {
		c.errorAt(path, err.Error(), "")
		return nil
	}
	return &applications.Limit{Max: count, Window: window}
}

// compileContacts validates and parses the contacts of an application.
func (c applicationChecker) compileContacts(path string, list []string) (contacts []mail.Address) {
	for i, text := range list {
		var a Address
		if err := a.Parse(text); err != nil {
			c.errorAt(path+"["+strconv.Itoa(i)+"]", strconv.Quote(text)+" is not a valid mail address", "write an address such as team@corp.example")
		} else if !slices.Contains(contacts, mail.Address(a)) {
			contacts = append(contacts, mail.Address(a))
		}
	}
	return contacts
}

// compileDestinations validates and normalizes a list of recipients' domains and addresses.
func (c applicationChecker) compileDestinations(path string, list []string) (all mail.Destinations) {
	for i, text := range list {
		item, err := mail.ParseDestination(text)
		if err != nil {
			c.errorAt(path+"["+strconv.Itoa(i)+"]", err.Error(), "write a domain such as corp.example, .DOMAIN for its subdomains, or an address")
		}
		all = append(all, item)
	}
	return all
}

// maxSandboxExceptions limits the items in sandbox.except, which are stored with every message.
const maxSandboxExceptions = 200

// compileSandbox validates and converts the sandbox of the named application, which may be nil.
func (c applicationChecker) compileSandbox(path, name string, s *value.Sandbox) *applications.Sandbox {
	if s == nil {
		return nil
	}
	to, err := mail.ParseAddress(s.To)
	if s.To != "" && (err != nil || to.Domain == "") {
		c.errorAt(path+".to", strconv.Quote(s.To)+" is not a valid mail address", "write one address, such as qa@corp.example")
	}
	if len(s.Except) > maxSandboxExceptions {
		c.errorAt(path+".except", "a sandbox can exempt at most "+strconv.Itoa(maxSandboxExceptions)+" domains and addresses", "")
	}
	return &applications.Sandbox{Application: name, To: to, Except: c.compileDestinations(path+".except", s.Except)}
}
