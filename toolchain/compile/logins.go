package compile

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/netip"
	"os/exec"
	"reflect"
	"strings"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/internal/runas"
	"quorumta/internal/textfile"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/lookup"
	"quorumta/security/login"
)

// Logins implements smtp.Logins with the configured authentication backends. It survives reloads, with its
// connections and caches. Check and MaySend are safe for concurrent use; only one goroutine may call Open.
type Logins struct {
	*login.Logins
	clientAddr   func(context.Context) netip.Addr
	hashLimiter  *login.HashLimiter
	successCache *login.SuccessCache
	open         map[string]backend
	// OnFailed, if set, receives the credentials that Check does not accept. Set it before the first Check.
	OnFailed func(names []string, a login.Attempt)
	// OnError, if set, receives the errors of Check. Set it before the first Check.
	OnError func(error)
}

// backend is an open authentication backend with the settings that it was built from.
type backend struct {
	login.Backend
	settings value.Login
	secret   string
}

// NewLogins returns Logins without backends. client extracts the client's address from the context of Check.
func NewLogins(log *slog.Logger, meter metric.Meter, client func(context.Context) netip.Addr) (*Logins, error) {
	known, err := login.New(log, meter)
	return &Logins{
		Logins: known, clientAddr: client, hashLimiter: login.NewHashLimiter(), successCache: login.NewSuccessCache(time.Now), open: map[string]backend{},
	}, err
}

// Check implements smtp.Logins.
func (l *Logins) Check(ctx context.Context, names []string, name, password string) (string, error) {
	client := l.clientAddr(ctx)
	account, err := l.Logins.Check(ctx, names, client, name, password)
	if account == "" && l.OnFailed != nil {
		l.OnFailed(names, login.Attempt{Login: name, Password: password, Client: client})
	}
	if err != nil && l.OnError != nil {
		l.OnError(err)
	}
	return account, err
}

// OpenedLogins holds the backends of one configuration until Activate or Discard is called. Only the first of these
// calls has an effect. A nil value has no backends.
type OpenedLogins struct {
	parent  *Logins
	sources []*login.Source
	next    map[string]backend
	done    bool
}

// Open builds the backends of f, reusing unchanged ones. It makes no queries.
func (l *Logins) Open(f *config.File) (*OpenedLogins, error) {
	opened := &OpenedLogins{parent: l, next: map[string]backend{}}
	for i, settings := range f.Logins {
		path := fmt.Sprintf("logins[%d]", i)
		source := &login.Source{Name: settings.Name, Timeout: time.Duration(strict.WithDefaults(settings).Timeout), Exact: settings.ExactNames}
		b, err := l.openBackend(f, path, settings)
		if err == nil {
			opened.next[settings.Name] = b
			source.Backend = b.Backend
			source.Senders, err = compileSenders(f, path, settings, source.Timeout)
		}
		if err == nil && settings.ExactNames && (settings.Password != "" || settings.LDAP != nil) {
			err = f.ErrorAt(path+".exact_names", `"exact_names" applies only to "dovecot", "saslauthd" and "command"; remove it`)
		}
		if err != nil {
			opened.Discard()
			return nil, err
		}
		opened.sources = append(opened.sources, source)
	}
	// The HTTP API gets a source of its own, which restricts the senders of its applications.
	if f.API.Senders != "" {
		settings := value.Login{Name: ApplicationLoginPrefix, Senders: f.API.Senders}
		source := &login.Source{Name: settings.Name, Backend: login.Certificate{}, Timeout: time.Duration(strict.WithDefaults(value.Login{}).Timeout)}
		var err error
		source.Senders, err = compileSenders(f, "api", settings, source.Timeout)
		if err != nil {
			opened.Discard()
			return nil, err
		}
		opened.sources = append(opened.sources, source)
	}
	return opened, nil
}

// ApplicationLoginPrefix is the backend name for API clients, used if api.senders is set. Their keys authenticate them,
// as certificates do for others. No configured backend can have this name.
const ApplicationLoginPrefix = "api:"

// Activate activates the backends. Replaced ones are closed once their queries must have finished.
func (o *OpenedLogins) Activate() {
	if o == nil || o.done {
		return
	}
	o.done = true
	o.parent.Set(o.sources)
	for name, old := range o.parent.open {
		// A password backend has nothing to close, and the timer would retain all tables of its configuration.
		if _, isTable := old.Backend.(*login.Passwords); !isTable && o.next[name].Backend != old.Backend {
			time.AfterFunc(closeDelay, func() { _ = old.Close() })
		}
	}
	o.parent.open = o.next
}

// ActivateTemporarily activates the backends until Discard is called. It is for a Logins that had none.
func (o *OpenedLogins) ActivateTemporarily() { o.parent.Set(o.sources) }

// Discard closes the newly opened backends when a configuration is not applied.
func (o *OpenedLogins) Discard() {
	if o == nil || o.done {
		return
	}
	o.done = true
	for name, b := range o.next {
		if o.parent.open[name].Backend != b.Backend {
			_ = b.Close()
		}
	}
}

// openBackend returns the open backend with these settings, or a new one.
func (l *Logins) openBackend(f *config.File, path string, settings value.Login) (b backend, err error) {
	if settings.Password != "" { // never reused: the expression is bound to this configuration
		b.Backend, err = l.passwordBackend(f, path, settings)
		return b, err
	}
	settings.Senders = ""
	settings.Timeout = 0 // these do not affect the backend
	b.settings = settings
	if settings.LDAP != nil && settings.LDAP.PasswordFile != "" {
		text, err := textfile.Read(settings.LDAP.PasswordFile)
		if err != nil {
			return b, f.ErrorAt(path+".ldap.password_file", err.Error())
		}
		b.secret = strings.TrimRight(string(text), "\r\n")
	}
	if old, ok := l.open[settings.Name]; ok && old.secret == b.secret && reflect.DeepEqual(old.settings, settings) {
		return old, nil
	}
	switch {
	case settings.Certificate:
		b.Backend = login.Certificate{}
	case settings.Dovecot != nil:
		b.Backend = login.NewDovecot(settings.Dovecot)
	case settings.LDAP != nil:
		b.Backend, err = ldapBackend(f, path+".ldap", *settings.LDAP, b.secret)
	case settings.Saslauthd != "":
		b.Backend = login.NewSaslauthd(settings.Saslauthd)
	default:
		b.Backend, err = commandBackend(f, path+".command", settings.Command)
	}
	return b, err
}

// passwordBackend returns a backend that looks up password hashes with an expression.
func (l *Logins) passwordBackend(f *config.File, path string, settings value.Login) (login.Backend, error) {
	x, err := f.Env().LoginText(settings.Password)
	if err != nil {
		return nil, f.ErrorAt(path+".password", err.Error())
	}
	find := func(ctx context.Context, login string) (string, error) {
		return x.Eval(&policy.Input{Login: login, Fields: lookupContextFields(ctx)})
	}
	return login.NewPasswords(login.PasswordsOptions{
		Name: settings.Name, Find: find, AllowPlaintext: settings.Plain, Limiter: l.hashLimiter, Cache: l.successCache,
	}), nil
}

// lookupContextFields returns facts whose table lookups end with ctx.
func lookupContextFields(ctx context.Context) policy.Fields {
	deadline, _ := ctx.Deadline()
	return policy.Fields{Queries: policy.NewQueryCache(ctx, time.Until(deadline), nil)}
}

// compileSenders compiles the expression that says who may use a sender address. It returns nil if settings has
// none.
func compileSenders(
	f *config.File, path string, settings value.Login, timeout time.Duration,
) (func(context.Context, string, mail.Address) (string, error), error) {
	if settings.Senders == "" {
		return nil, nil
	}
	x, err := f.Env().AddressText(settings.Senders)
	if err != nil {
		return nil, f.ErrorAt(path+".senders", err.Error())
	}
	return func(ctx context.Context, login string, a mail.Address) (string, error) {
		return x.Eval(&policy.AddressInput{Input: &policy.Input{Login: login, Sender: a, Fields: lookupContextFields(ctx)}, Address: a})
	}, nil
}

// ldapBackend returns a backend that authenticates by LDAP bind.
func ldapBackend(f *config.File, path string, settings value.LoginLDAP, secret string) (login.Backend, error) {
	dnLookup := config.LoginDNLookup(settings)
	source, err := lookup.OpenLDAP(lookup.LDAPOptions{
		Servers: settings.Servers, StartTLS: settings.StartTLS, TLS: &tls.Config{MinVersion: tls.VersionTLS12}, CA: settings.CA,
		BindDN: settings.BindDN, Password: secret, Base: settings.Base, Scope: settings.Scope,
		Filter: dnLookup.LDAP.Filter, Attributes: dnLookup.LDAP.Attributes, Connections: dnLookup.Connections,
	})
	if err == nil && settings.DN != "" {
		// Validate the template with a dummy login.
		_, _, err = lookup.ExpandDN(settings.DN, "x@x")
	}
	if err != nil {
		return nil, f.ErrorAt(path, err.Error())
	}
	return login.NewLDAP(source, login.LDAPOptions{DN: settings.DN, LoginAttribute: settings.LoginAttribute, WindowsDomain: settings.WindowsDomain}), nil
}

// commandBackend returns a backend that runs a command as the node's user, who must not be root.
func commandBackend(f *config.File, path string, argv []string) (login.Backend, error) {
	account, err := runas.LookupUser(f.User)
	if err != nil {
		return nil, f.ErrorAt("user", err.Error())
	}
	if account.UID() == 0 {
		return nil, f.ErrorAt(path, "the command would run as root; set \"user\" at the top level of the configuration to an unprivileged account")
	}
	return login.NewCommand(argv, func(cmd *exec.Cmd) error { return account.Start(cmd, false) }), nil
}
