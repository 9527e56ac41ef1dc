package login

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/mail"
)

// Attempt is a client that wants to log in.
type Attempt struct {
	// Login is as its owner writes it, but in lower case and without blanks around it: who is
	// "Ann" to a back end is "ann" to all others.
	Login    string
	Password string
	// Client is its address; the zero Addr where it has none.
	Client netip.Addr
}

// Answer is what a back end says. The zero Answer is a plain no.
type Answer struct {
	// Login is the account; "" where name and password do not fit. Whatever the back end does not
	// look at is no part of it, like the domain in bob@anything.
	Login string
	// Bare: the back end looks at the name alone, so that bob is also bob@anything.
	Bare bool
	// Why they do not, for the log.
	Why string
}

// BackEnd knows passwords.
type BackEnd interface {
	// Check is called from many goroutines, and never with an empty name or password.
	// An error means that nobody can tell now. It ends with ctx.
	Check(ctx context.Context, a Attempt) (Answer, error)
	// Close ends what is open; what is asked at this moment may fail.
	Close() error
}

// Source is one of the configuration's logins.
type Source struct {
	Name string
	BackEnd
	// Timeout is for one question; above 0.
	Timeout time.Duration
	// Senders finds which logins may use an address, separated by commas or blanks. Nil:
	// whoever has logged in may use any.
	Senders func(ctx context.Context, login string, a mail.Address) (string, error)

	// failed is when the back end did last, or was late, in Unix nanoseconds; 0: it has
	// answered since.
	failed atomic.Int64
	// warned is when the log has warned of it last, in Unix nanoseconds.
	warned atomic.Int64
}

const (
	// patience is how long a back end has an attempt for itself before the next one is
	// asked as well: Dovecot says no after 2 s.
	patience = 2500 * time.Millisecond
	// avoided is how long a back end that has failed is asked last.
	avoided = 30 * time.Second
	// warnAgain is how long an outage is no news for the log.
	warnAgain = 5 * time.Minute
	// longest is the longest name and the longest password, in bytes.
	longest = 1024
)

// Logins are all sources by their names; safe for concurrent use.
type Logins struct {
	log      *slog.Logger
	attempts metric.Int64Counter
	sources  atomic.Pointer[map[string]*Source]
	vouched  vouchers
}

// New makes logins without sources: nobody can tell anything until Set.
func New(log *slog.Logger, meter metric.Meter) (*Logins, error) {
	attempts, err := meter.Int64Counter("quorumta_login_attempts",
		metric.WithDescription("Authentication attempts: accepted, refused or error (backend unavailable); by login, result"))
	l := &Logins{log: log, attempts: attempts}
	l.Set(nil)
	return l, err
}

// Set exchanges the sources. What has been asked goes on with the old ones.
func (l *Logins) Set(sources []*Source) {
	byName := map[string]*Source{}
	for _, s := range sources {
		byName[s.Name] = s
	}
	l.sources.Store(&byName)
}

// Possible reports whether somebody can have such a name and password. No back end is
// asked about others: some take an empty password for "I do not say who I am".
func Possible(name, password string) bool {
	return mail.CleanLogin(name) != "" && password != "" && len(name) <= longest && len(password) <= longest &&
		utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl) && !strings.ContainsRune(password, 0)
}

// said is what one source has answered.
type said struct {
	*Source
	Answer
	err  error
	took time.Duration
}

// Check asks the sources with these names, in order, until one knows the login with this
// password. It returns who that is, as the client has written it; "" where they do not fit. Names tells
// the account's other names. One that is slow or away does not keep the next from being asked, but without
// its answer nobody is refused: that is an error.
func (l *Logins) Check(ctx context.Context, names []string, client netip.Addr, name, password string) (login string, err error) {
	if !Possible(name, password) {
		l.logResult(ctx, said{Answer: Answer{Why: "malformed user name or password"}}, client, name)
		return "", nil
	}
	a := Attempt{Login: mail.CleanLogin(name), Password: password, Client: client}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // whoever is late need not answer
	sources, errs := l.inTurn(names, time.Now())
	answers := make(chan said, len(sources))
	for next, running := 0, 0; next < len(sources) || running > 0; {
		var late <-chan time.Time
		if next < len(sources) {
			go func(s *Source) { answers <- s.verify(ctx, a) }(sources[next])
			next, running = next+1, running+1
			if next < len(sources) {
				late = time.After(patience)
			}
		}
		select {
		case x := <-answers:
			running--
			l.logResult(ctx, x, client, a.Login)
			if x.Login != "" {
				return l.vouch(ctx, x, a.Login), nil
			}
			if x.err != nil {
				errs = append(errs, x.err)
			}
		case <-late:
			slow := sources[next-1]
			slow.failed.Store(time.Now().UnixNano())
			if slow.news() {
				l.log.WarnContext(ctx, "authentication backend is slow, so the next one is also being tried; check that it is running and reachable", "by", slow.Name, "took", patience)
			}
		}
	}
	return "", errors.Join(errs...)
}

// Certificate is a back end for clients whose certificate says who they are. No password fits.
type Certificate struct{}

// Check implements BackEnd.
func (Certificate) Check(context.Context, Attempt) (Answer, error) {
	return Answer{Why: "the backend accepts only client certificates"}, nil
}

// Close implements BackEnd.
func (Certificate) Close() error { return nil }

// Certified returns who a client is by the name in its certificate; "" where none of the
// sources with these names goes by certificates.
func (l *Logins) Certified(names []string, name string) (login string) {
	all := *l.sources.Load()
	for _, n := range names {
		if s := all[n]; s != nil && s.BackEnd == BackEnd(Certificate{}) {
			login = Fold(name)
			l.vouched.note(login, voucher{source: s.Name, since: time.Now()})
			return login
		}
	}
	return ""
}

// inTurn are the sources in the order in which they are asked: those last that have
// failed a moment ago.
func (l *Logins) inTurn(names []string, now time.Time) (sources []*Source, errs []error) {
	all := *l.sources.Load()
	var last []*Source
	for _, name := range names {
		s := all[name]
		switch {
		case s == nil:
			errs = append(errs, fmt.Errorf("authentication backend %s was removed from the configuration but is still in use; restore it or restart the node", name))
		case now.UnixNano()-s.failed.Load() < int64(avoided):
			last = append(last, s)
		default:
			sources = append(sources, s)
		}
	}
	return append(sources, last...), errs
}

// news reports whether it is time to warn that the source does not answer: not at each login.
func (s *Source) news() bool {
	now, last := time.Now().UnixNano(), s.warned.Load()
	return now-last > int64(warnAgain) && s.warned.CompareAndSwap(last, now)
}

// verify asks one source.
func (s *Source) verify(ctx context.Context, a Attempt) said {
	bounded, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	x, began := said{Source: s}, time.Now()
	x.Answer, x.err = s.BackEnd.Check(bounded, a)
	x.took = time.Since(began)
	switch {
	case x.err == nil:
		x.Login = Fold(x.Login)
		s.failed.Store(0)
	case ctx.Err() == nil:
		x.Answer, x.err = Answer{}, fmt.Errorf("login %s: %w", s.Name, x.err)
		s.failed.Store(time.Now().UnixNano())
	}
	return x
}

// logResult logs and counts an answer.
func (l *Logins) logResult(ctx context.Context, x said, client netip.Addr, name string) {
	source := ""
	if x.Source != nil {
		source = x.Name
	}
	count := func(result string) {
		l.attempts.Add(ctx, 1, metric.WithAttributes(attribute.String("login", source), attribute.String("result", result)))
	}
	about := []any{"login", name, "client", client, "by", source}
	switch {
	case x.err != nil:
		count("error")
		about = append(about, "took", x.took, "error", x.err)
		if x.news() {
			l.log.WarnContext(ctx, "cannot verify passwords, so clients get a temporary failure; check that the authentication backend is running and reachable", about...)
			return
		}
		l.log.InfoContext(ctx, "login not checked: returning a temporary failure", about...)
	case x.Login != "":
		count("accepted")
		l.log.DebugContext(ctx, "login accepted", about...)
	default:
		count("refused")
		if x.Why == "" {
			x.Why = "wrong user name or password"
		}
		l.log.InfoContext(ctx, "login refused", append(about, "reason", x.Why)...)
	}
}

// MaySend reports whether a login may use an address: one of the sources with these names
// that has let it in must allow it. The null Address stands for whom nobody can read, and
// is for those who may use any. An error means that nobody can tell.
func (l *Logins) MaySend(ctx context.Context, names []string, login string, a mail.Address) (bool, error) {
	by := l.vouched.who(login, names)
	if len(by) == 0 {
		return false, fmt.Errorf("the record of which backend authenticated %s is no longer available; the client must log in again", login)
	}
	var errs []error
	for _, x := range by {
		s := (*l.sources.Load())[x.source]
		if s == nil {
			errs = append(errs, fmt.Errorf("authentication backend %s was removed from the configuration", x.source))
			continue
		}
		may, err := s.allows(ctx, login, a, x)
		if may {
			return true, nil
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("login %s: look up the owners of %s: %w", x.source, a, err))
		}
	}
	return false, errors.Join(errs...)
}

// allows reports whether a login of the source may use an address. Where the source looks at the name
// alone, bob@corp.example in a table of senders is bob.
func (s *Source) allows(ctx context.Context, login string, a mail.Address, by voucher) (bool, error) {
	if s.Senders == nil || a.IsNull() {
		return s.Senders == nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	text, err := s.Senders(ctx, login, a)
	return slices.ContainsFunc(strings.FieldsFunc(text, separates), func(name string) bool {
		name = Fold(name)
		local, _, _ := strings.Cut(name, "@")
		return name == login || name == by.account || by.bare && local == by.account
	}), err
}

// separates reports whether a rune stands between the names of logins.
func separates(r rune) bool { return r == ',' || unicode.IsSpace(r) }
