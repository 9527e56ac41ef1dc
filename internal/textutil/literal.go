package textutil

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"strings"
)

var (
	errListUnsupported    = errors.New("lists are not supported; select one name at a time, or exclude each one in a search, as in -to:a.example -to:b.example")
	errNetworkUnsupported = errors.New("networks are not supported; give one IP address at a time, as in the search term client:192.0.2.14")

	// ipv4Range matches forms such as 10.0.0.0/255.0.0.0, 10.0.0.1-9, 10.0.0.x and 10.0.*.
	ipv4Range = regexp.MustCompile(`^\[?(\d+\.){3}(\d+\]?(/|-|\.\.)[\d.]+\]?|x|)$|^(\d+\.){2,3}(\*|x\.x)`)
	// hostPart matches the start of an IP address, or a host with a port.
	hostPart = regexp.MustCompile(`^\d+(\.\d+){0,2}\.?$|^([^:]+|\[.*\]):\d+$|[^:]:$`)
	// localPattern matches a pattern in a local-part or login, in which most punctuation is legitimate.
	localPattern = regexp.MustCompile(`[*?]|^[%^!/({]|%$`)
	// domainPattern matches a pattern in a name that has a dot.
	domainPattern = regexp.MustCompile(`[*?%^$!~\\/(){}]|^[.=-].|.\[|\].`)
	// plainDomain matches a domain that follows a wildcard.
	plainDomain = regexp.MustCompile(`^[*%.@]*[.@]([\pL\d-]+(\.[\pL\d-]+)+)$`)
)

// CheckNotIPRange returns an error if text is a range of IP addresses.
func CheckNotIPRange(text string) error {
	if _, err := netip.ParsePrefix(strings.NewReplacer("[", "", "]", "").Replace(text)); err == nil || ipv4Range.MatchString(text) {
		return errNetworkUnsupported
	}
	return nil
}

// CheckLiteralName returns an error unless text is meant as one address, local-part or domain. In angle brackets or
// quotation marks, a local-part can have any characters. The empty string is valid.
func CheckLiteralName(text string) error {
	text = strings.TrimSpace(text)
	name := strings.TrimSuffix(strings.TrimPrefix(text, "<"), ">")
	if m := plainDomain.FindStringSubmatch(name); m != nil && name != "@"+m[1] {
		return fmt.Errorf("patterns are not supported; write the domain alone, as in %s (in a search, it includes its subdomains)", m[1])
	}
	if err := CheckNotIPRange(name); err != nil {
		return err
	}
	if end := strings.LastIndex(name, `"@`); end > 0 && name[0] == '"' {
		name = name[end+1:]
	}
	local, domain, isAddress := strings.Cut(name, "@")
	if !isAddress && strings.Contains(name, ".") {
		domain = name
	}
	switch {
	case strings.ContainsAny(name, ",; \t\n") || strings.Contains(domain, "|"):
		return errListUnsupported
	case isAddress && local != "" && (domain == "" || domain == "*"):
		return fmt.Errorf("the domain is missing; give the whole address, or search for the local-part alone, as in to:%s", local)
	case domainPattern.MatchString(domain), localPattern.MatchString(local) && !strings.HasPrefix(text, "<"):
		return errors.New("patterns are not supported; give a whole name, such as ann@shop.example or shop.example, and put an address that really has such characters in angle brackets")
	}
	return nil
}

// CheckLiteralDomain is like CheckLiteralName, but also refuses an address.
func CheckLiteralDomain(text string) error {
	err := CheckLiteralName(text)
	if at := strings.LastIndexByte(text, '@'); err == nil && at > 0 {
		return fmt.Errorf("it is an address; give only the domain, or select queued mail with --search to:%s", text)
	}
	return err
}

// CheckLiteralHost returns an error unless text is meant as one host name, IP address or socket path.
func CheckLiteralHost(text string) error {
	if strings.HasPrefix(strings.TrimPrefix(text, "unix:"), "/") && !strings.HasSuffix(text, "/") {
		return nil
	}
	if hostPart.MatchString(text) {
		return errors.New("give a whole IP address or host name without a port, such as 192.0.2.14")
	}
	return CheckLiteralName(text)
}

// CheckLiteralLogin returns an error unless text is meant as the name of one user, application or tag.
func CheckLiteralLogin(text string) error {
	switch {
	case localPattern.MatchString(text):
		return errors.New(`patterns are not supported; give a whole name, or if it really has such characters, quote it in a search, as in login:"a*b"`)
	case strings.ContainsAny(text, ",;") && !strings.Contains(text, "="): // an LDAP name has commas
		return errListUnsupported
	}
	return nil
}

// CheckLiteralApplication is like CheckLiteralLogin, but allows commas in a single login:NAME, as access grants do.
func CheckLiteralApplication(text string) error {
	if strings.Count(text, ":") == 1 {
		text = strings.ReplaceAll(text, ",", "")
	}
	return CheckLiteralLogin(text)
}
