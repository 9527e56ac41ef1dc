package rules

import (
	"cmp"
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

	"quorumta/delivery/transport/owner"
	"quorumta/internal/config"
	"quorumta/internal/policy"
	"quorumta/internal/policy/lookup/ldapdir"
	"quorumta/internal/security/login"
	"quorumta/internal/system/textfile"
	"quorumta/mail"
)

// Logins check the passwords of clients as the configuration says; they implement
// smtp.Logins. They outlive a reload, with what is connected and remembered. Check and
// MaySend are for all; one goroutine opens.
type Logins struct {
	*login.Logins
	client func(context.Context) netip.Addr
	work   *login.Work
	recent *login.Recent
	open   map[string]backEnd
}

// backEnd is one that is open, with all that it was made of.
type backEnd struct {
	login.BackEnd
	settings config.Login
	secret   string
}

// NewLogins makes logins that know nobody yet. client finds the client's address in the
// context of Check.
func NewLogins(log *slog.Logger, meter metric.Meter, client func(context.Context) netip.Addr) (*Logins, error) {
	known, err := login.New(log, meter)
	return &Logins{Logins: known, client: client, work: login.NewWork(), recent: login.NewRecent(time.Now), open: map[string]backEnd{}}, err
}

// Check implements smtp.Logins.
func (l *Logins) Check(ctx context.Context, names []string, name, password string) (string, error) {
	return l.Logins.Check(ctx, names, l.client(ctx), name, password)
}

// OpenedLogins are those that a file names. One of Keep and Drop is called, or both: the
// first counts. Nil has none.
type OpenedLogins struct {
	of      *Logins
	sources []*login.Source
	next    map[string]backEnd
	done    bool
}

// usualLoginTime is how long a question takes at most where nothing is said: Dovecot holds
// back what it says of wrong passwords for up to 17 s.
const usualLoginTime = 20 * time.Second

// Open makes what a file names, and takes over what is as it was. Nobody is asked yet.
func (l *Logins) Open(f *config.File) (*OpenedLogins, error) {
	o := &OpenedLogins{of: l, next: map[string]backEnd{}}
	for i, row := range f.Logins {
		path := fmt.Sprintf("logins[%d]", i)
		s := &login.Source{Name: row.Name, Timeout: cmp.Or(time.Duration(row.Timeout), usualLoginTime)}
		b, err := l.backEnd(f, path, row)
		if err == nil {
			o.next[row.Name], s.BackEnd = b, b.BackEnd
			s.Senders, err = senders(f, path, row, s.Timeout)
		}
		if err != nil {
			o.Drop()
			return nil, err
		}
		o.sources = append(o.sources, s)
	}
	if f.API.Senders != "" {
		row := config.Login{Name: Applications, Senders: f.API.Senders}
		s := &login.Source{Name: row.Name, BackEnd: login.Certificate{}, Timeout: usualLoginTime}
		var err error
		if s.Senders, err = senders(f, "api", row, s.Timeout); err != nil {
			o.Drop()
			return nil, err
		}
		o.sources = append(o.sources, s)
	}
	return o, nil
}

// Applications is the login by which those that send by the API are known, where the
// configuration says what they may send as. Their keys vouch for them, as certificates do for
// others. No login of a file is called so.
const Applications = "api:"

// Keep has them take the place of those before, which are closed once questions to them
// must be over.
func (o *OpenedLogins) Keep() {
	if o == nil || o.done {
		return
	}
	o.done = true
	o.of.Set(o.sources)
	for name, old := range o.of.open {
		if o.next[name].BackEnd != old.BackEnd {
			time.AfterFunc(lastQuestions, func() { _ = old.Close() })
		}
	}
	o.of.open = o.next
}

// Lend has them used by logins that had none before, until Drop.
func (o *OpenedLogins) Lend() { o.of.Set(o.sources) }

// Drop closes what was not open before: the file is not taken.
func (o *OpenedLogins) Drop() {
	if o == nil || o.done {
		return
	}
	o.done = true
	for name, b := range o.next {
		if o.of.open[name].BackEnd != b.BackEnd {
			_ = b.Close()
		}
	}
}

// backEnd is the one that is open with these settings, or a new one.
func (l *Logins) backEnd(f *config.File, path string, row config.Login) (b backEnd, err error) {
	if row.Password != "" { // its expression belongs to the file
		b.BackEnd, err = l.passwords(f, path, row)
		return b, err
	}
	row.Senders, row.Timeout = "", 0 // these are no matter of the back end
	b.settings = row
	if row.LDAP != nil && row.LDAP.PasswordFile != "" {
		text, err := textfile.Read(row.LDAP.PasswordFile)
		if err != nil {
			return b, f.Fault(path+".ldap.password_file", err.Error())
		}
		b.secret = strings.TrimRight(string(text), "\r\n")
	}
	if old, ok := l.open[row.Name]; ok && old.secret == b.secret && reflect.DeepEqual(old.settings, row) {
		return old, nil
	}
	switch {
	case row.Certificate:
		b.BackEnd = login.Certificate{}
	case row.Dovecot != nil:
		b.BackEnd = login.NewDovecot(row.Dovecot)
	case row.LDAP != nil:
		b.BackEnd, err = bound(f, path+".ldap", *row.LDAP, b.secret)
	case row.Saslauthd != "":
		b.BackEnd = login.NewSaslauthd(row.Saslauthd)
	default:
		b.BackEnd, err = checker(f, path+".command", row.Command)
	}
	return b, err
}

// passwords makes a back end of an expression that finds hashes.
func (l *Logins) passwords(f *config.File, path string, row config.Login) (login.BackEnd, error) {
	x, err := f.Env().LoginText(row.Password)
	if err != nil {
		return nil, f.Fault(path+".password", err.Error())
	}
	find := func(ctx context.Context, login string) (string, error) {
		return x.Eval(&policy.Facts{Login: login, Fields: asking(ctx)})
	}
	return login.NewPasswords(login.Stored{Name: row.Name, Find: find, Plain: row.Plain, Work: l.work, Recent: l.recent}), nil
}

// asking has an expression ask tables until ctx ends.
func asking(ctx context.Context) policy.Fields {
	deadline, _ := ctx.Deadline()
	return policy.Fields{Inquiry: policy.NewInquiry(ctx, time.Until(deadline), nil)}
}

// senders is what a row says of who may use an address; nil where it says nothing.
func senders(f *config.File, path string, row config.Login, most time.Duration) (func(context.Context, string, mail.Address) (string, error), error) {
	if row.Senders == "" {
		return nil, nil
	}
	x, err := f.Env().AddressText(row.Senders)
	if err != nil {
		return nil, f.Fault(path+".senders", err.Error())
	}
	return func(ctx context.Context, login string, a mail.Address) (string, error) {
		return x.Eval(&policy.AddressFacts{Facts: &policy.Facts{Login: login, Sender: a, Fields: asking(ctx)}, Address: a})
	}, nil
}

// bound makes a back end of a directory that lets entries in.
func bound(f *config.File, path string, d config.LoginLDAP, secret string) (login.BackEnd, error) {
	o := config.LoginDirectory(d)
	source, err := ldapdir.Open(ldapdir.Options{
		Servers: d.Servers, StartTLS: d.StartTLS, TLS: &tls.Config{MinVersion: tls.VersionTLS12}, CA: d.CA,
		BindDN: d.BindDN, Password: secret, Base: d.Base, Scope: d.Scope, Filter: o.LDAP.Filter, Attributes: o.LDAP.Attributes, Connections: o.Connections,
	})
	if err == nil && d.DN != "" {
		_, _, err = ldapdir.Name(d.DN, "x@x")
	}
	if err != nil {
		return nil, f.Fault(path, err.Error())
	}
	return login.NewLDAP(source, d.DN), nil
}

// checker makes a back end of a command, which runs as the node's user.
func checker(f *config.File, path string, line []string) (login.BackEnd, error) {
	who, err := owner.Lookup(f.User)
	if err != nil {
		return nil, f.Fault("user", err.Error())
	}
	if who.UID() == 0 {
		return nil, f.Fault(path, "the command would run as root; set the top-level key user to an unprivileged account")
	}
	return login.NewCommand(line, func(cmd *exec.Cmd) error { return who.Start(cmd, false) }), nil
}
