package mail

import (
	"fmt"
	"net/netip"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Application identifies the application that a message belongs to. Equal values are the same application, and
// the zero value is none. Its text form carries the kind:
//
//	billing            a name: that of an API key, or one that a policy rule assigns
//	login:billing      an SMTP login, or the system account that ran sendmail
//	client:192.0.2.1   an unauthenticated client
//	system:relay       the relay itself
//
// Rules and API keys share one namespace, so a rule can add SMTP mail to the application of a key.
type Application struct {
	Kind ApplicationKind
	// Name is canonical for the kind: lowercase, a folded login, or an address as netip formats it.
	Name string
}

// ApplicationKind says what the name of an Application is. The numbers are stored and must not change.
type ApplicationKind uint8

// The kinds of applications.
const (
	KindNamed  ApplicationKind = 1
	KindLogin  ApplicationKind = 2
	KindClient ApplicationKind = 3
	KindSystem ApplicationKind = 4
)

// applicationPrefixes holds the start of the text form, by kind.
var applicationPrefixes = [...]string{KindLogin: "login:", KindClient: "client:", KindSystem: "system:"}

// NamedApplication returns the application with a name, which must satisfy ValidApplicationName.
func NamedApplication(name string) Application { return Application{KindNamed, name} }

// LoginApplication returns the application of a login.
func LoginApplication(login string) Application { return Application{KindLogin, FoldLogin(login)} }

// RelayApplication returns the owner of the mail that the relay sends on its own behalf, such as journal
// reports and TLS reports.
func RelayApplication() Application { return Application{KindSystem, "relay"} }

// maxApplicationNameLen is the length limit of a name, in bytes. It is that of a DNS label.
const maxApplicationNameLen = 63

// ValidApplicationName reports whether name can be given to an API key or assigned by a rule: it has up to 63
// lowercase letters, digits, dots and hyphens, and starts and ends with a letter or digit.
func ValidApplicationName(name string) bool {
	for i, c := range []byte(name) {
		inner := i > 0 && i < len(name)-1
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && (!inner || (c != '.' && c != '-')) {
			return false
		}
	}
	return name != "" && len(name) <= maxApplicationNameLen
}

// ParseApplication parses the text form of an application, in any letter case. The empty string is an error.
func ParseApplication(text string) (Application, error) {
	kind, name, hasKind := strings.Cut(strings.TrimSpace(text), ":")
	kind = strings.ToLower(kind)
	switch {
	case !hasKind && ValidApplicationName(kind):
		return NamedApplication(kind), nil
	case kind == "login" && FoldLogin(name) != "" && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl):
		return LoginApplication(name), nil
	case kind == "client":
		if addr, err := netip.ParseAddr(strings.Trim(name, "[]")); err == nil {
			return Application{KindClient, addr.Unmap().WithZone("").String()}, nil
		}
	case kind == "system" && strings.EqualFold(name, RelayApplication().Name):
		return RelayApplication(), nil
	}
	return Application{}, fmt.Errorf("%.80q is not an application; write a name such as billing, login:NAME, client:ADDRESS or system:relay", text)
}

// IsZero reports whether a is no application.
func (a Application) IsZero() bool { return a == Application{} }

// String returns the text form, or "" for the zero value.
func (a Application) String() string {
	if int(a.Kind) >= len(applicationPrefixes) {
		return a.Name
	}
	return applicationPrefixes[a.Kind] + a.Name
}

// MarshalText implements encoding.TextMarshaler.
func (a Application) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. Empty text is the zero value.
func (a *Application) UnmarshalText(text []byte) (err error) {
	*a = (Application{})
	if len(text) > 0 {
		*a, err = ParseApplication(string(text))
	}
	return err
}
