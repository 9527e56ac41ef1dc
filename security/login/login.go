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

	"quorumta/internal/errutil"
	"quorumta/mail"
)

// Attempt is one authentication attempt.
type Attempt struct {
	// Login is the name exactly as the client sent it, because an external backend may be case-sensitive.
	Login    string
	Password string
	// Client is the client's IP address, or the zero Addr if it has none.
	Client netip.Addr
	// Exact asks for the name that the backend reports, including any part that it ignores.
	Exact bool
}

// Result is a backend's result. The zero Result is a rejection.
type Result struct {
	// Login is the account name, or "" if the credentials are wrong. It omits any part that the backend
	// ignores, such as the domain in bob@anything.
	Login string
	// IgnoresDomain is set if the backend ignores the domain, so that bob@anything is bob.
	IgnoresDomain bool
	// Reason is the reason for a rejection, for the log.
	Reason string
}

// Backend verifies passwords.
type Backend interface {
	// Check verifies the credentials. It is called concurrently, never with an empty name or password, and
	// must return when ctx ends. An error means a temporary failure.
	Check(ctx context.Context, a Attempt) (Result, error)
	// Close releases the backend's connections. Checks in progress may fail.
	Close() error
}

// Source is an authentication backend from the "logins" configuration.
type Source struct {
	Name string
	Backend
	// Timeout limits one check. It must be positive.
	Timeout time.Duration
	// Exact gives each account only the name that the backend reports.
	Exact bool
	// Senders returns the logins that may use an address, separated by commas or spaces. If it is nil, any
	// authenticated user may use any address.
	Senders func(ctx context.Context, login string, a mail.Address) (string, error)

	// failedAtNanos is when the backend last failed or was slow, in Unix nanoseconds, or 0 if it has answered since.
	failedAtNanos atomic.Int64
	// warnedAtNanos is when the last warning about the backend was logged, in Unix nanoseconds.
	warnedAtNanos atomic.Int64
}

const (
	// hedgeDelay is how long to wait for a backend before also trying the next. Dovecot delays rejections by 2
	// s.
	hedgeDelay = 2500 * time.Millisecond
	// failurePenalty is how long a failed backend is tried last.
	failurePenalty = 30 * time.Second
	// warnInterval is the minimum time between warnings about one backend.
	warnInterval = 5 * time.Minute
	// maxCredentialBytes limits the length of a name and of a password.
	maxCredentialBytes = 1024
)

// Logins authenticates users against a set of named sources. It is safe for concurrent use.
type Logins struct {
	log      *slog.Logger
	attempts metric.Int64Counter
	sources  atomic.Pointer[map[string]*Source]
	records  authRecords
}

// New returns a Logins with no sources. Checks fail temporarily until Set is called.
func New(log *slog.Logger, meter metric.Meter) (*Logins, error) {
	attempts, err := meter.Int64Counter("quorumta_login_attempts",
		metric.WithDescription("Authentication attempts: accepted, refused or error (backend unavailable); by login, result"))
	l := &Logins{log: log, attempts: attempts}
	l.Set(nil)
	return l, err
}

// Set replaces the sources. Checks in progress continue with the old ones.
func (l *Logins) Set(sources []*Source) {
	byName := map[string]*Source{}
	for _, s := range sources {
		byName[s.Name] = s
	}
	l.sources.Store(&byName)
}

// WellFormed reports whether name and password are acceptable as credentials. Others never reach a backend,
// since some backends treat an empty password as an anonymous login.
func WellFormed(name, password string) bool {
	return mail.CleanLogin(name) != "" && password != "" && len(name) <= maxCredentialBytes && len(password) <= maxCredentialBytes &&
		utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl) && !strings.ContainsRune(password, 0)
}

// sourceResult is the outcome of a check by one source.
type sourceResult struct {
	*Source
	Result
	err      error
	duration time.Duration
}

// Check tries the named sources in order until one accepts the credentials. It returns the normalized login,
// or "" if all sources reject them; AccountNames returns the account's other names. A slow or failing source does not
// block the next, but if no source accepts and any has failed, the result is an error rather than a rejection.
func (l *Logins) Check(ctx context.Context, names []string, client netip.Addr, name, password string) (login string, err error) {
	if !WellFormed(name, password) {
		l.logResult(ctx, sourceResult{Reason: "malformed user name or password"}, client, name)
		return "", nil
	}
	a := Attempt{Login: name, Password: password, Client: client}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // cancel the checks that are still running
	sources, errs := l.orderedSources(names, time.Now())
	results := make(chan sourceResult, len(sources))
	for next, running := 0, 0; next < len(sources) || running > 0; {
		var hedge <-chan time.Time
		if next < len(sources) {
			go func(s *Source) { results <- s.verify(ctx, a) }(sources[next])
			next++
			running++
			if next < len(sources) {
				hedge = time.After(hedgeDelay)
			}
		}
		select {
		case x := <-results:
			running--
			l.logResult(ctx, x, client, mail.CleanLogin(name))
			if x.Login != "" {
				return l.recordSuccess(ctx, x, a.Login), nil
			}
			if x.err != nil {
				errs = append(errs, errutil.WrapDependency(ctx, errutil.Dependency{Kind: errutil.DependencyAuthBackend, Name: x.Name}, x.err))
			}
		case <-hedge:
			slow := sources[next-1]
			slow.failedAtNanos.Store(time.Now().UnixNano())
			if slow.shouldWarn() {
				l.log.WarnContext(ctx, "authentication backend is slow, so the next one is also being tried; check that it is running and reachable", "by", slow.Name,
					"took", hedgeDelay)
			}
		}
	}
	return "", errors.Join(errs...)
}

// Certificate is the backend for clients that authenticate with a TLS certificate. It rejects every password.
type Certificate struct{}

// Check implements Backend.
func (Certificate) Check(context.Context, Attempt) (Result, error) {
	return Result{Reason: "the backend accepts only client certificates"}, nil
}

// Close implements Backend.
func (Certificate) Close() error { return nil }

// LoginByCertificate logs a client in under the name in its verified certificate and returns the login. It returns ""
// if none of the named sources is a Certificate backend.
func (l *Logins) LoginByCertificate(names []string, name string) (login string) {
	all := *l.sources.Load()
	for _, n := range names {
		if s := all[n]; s != nil && s.Backend == Backend(Certificate{}) {
			login = mail.FoldLogin(name)
			l.records.add(login, authRecord{source: s.Name, since: time.Now()})
			return login
		}
	}
	return ""
}

// orderedSources returns the named sources with those that failed recently last, and an error for each unknown
// name.
func (l *Logins) orderedSources(names []string, now time.Time) (sources []*Source, errs []error) {
	all := *l.sources.Load()
	var last []*Source
	for _, name := range names {
		s := all[name]
		switch {
		case s == nil:
			errs = append(errs, fmt.Errorf("authentication backend %s was removed from the configuration but is still in use; restore it or restart the node", name))
		case now.UnixNano()-s.failedAtNanos.Load() < int64(failurePenalty):
			last = append(last, s)
		default:
			sources = append(sources, s)
		}
	}
	return append(sources, last...), errs
}

// shouldWarn reports whether a warning about the source is due, and if so records it as logged.
func (s *Source) shouldWarn() bool {
	now := time.Now().UnixNano()
	last := s.warnedAtNanos.Load()
	return now-last > int64(warnInterval) && s.warnedAtNanos.CompareAndSwap(last, now)
}

// verify checks the attempt against the source's backend within its timeout, and records whether the backend
// failed.
func (s *Source) verify(ctx context.Context, a Attempt) sourceResult {
	timeoutCtx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	x := sourceResult{Source: s}
	start := time.Now()
	a.Exact = s.Exact
	x.Result, x.err = s.Backend.Check(timeoutCtx, a)
	x.duration = time.Since(start)
	switch {
	case x.err == nil:
		x.Login = mail.FoldLogin(x.Login)
		s.failedAtNanos.Store(0)
	case ctx.Err() == nil:
		x.Result = Result{}
		x.err = fmt.Errorf("authentication backend %s: %w", s.Name, x.err)
		s.failedAtNanos.Store(time.Now().UnixNano())
	}
	return x
}

// logResult logs and counts the result of a check.
func (l *Logins) logResult(ctx context.Context, x sourceResult, client netip.Addr, name string) {
	source := ""
	if x.Source != nil {
		source = x.Name
	}
	count := func(result string) {
		l.attempts.Add(ctx, 1, metric.WithAttributes(attribute.String("login", source), attribute.String("result", result)))
	}
	attrs := []any{"login", name, "client", client, "by", source}
	switch {
	case x.err != nil:
		count("error")
		attrs = append(attrs, "took", x.duration, "error", x.err)
		if x.shouldWarn() {
			l.log.WarnContext(ctx, "cannot verify passwords, so clients get a temporary failure; check that the authentication backend is running and reachable", attrs...)
			return
		}
		l.log.InfoContext(ctx, "login not checked: returning a temporary failure", attrs...)
	case x.Login != "":
		count("accepted")
		l.log.DebugContext(ctx, "login accepted", attrs...)
	default:
		count("refused")
		if x.Reason == "" {
			x.Reason = "wrong user name or password"
		}
		l.log.InfoContext(ctx, "login refused", append(attrs, "reason", x.Reason)...)
	}
}

// MaySend reports whether login may use a as a sender address. One of the named sources that authenticated the
// login must allow it. The null Address stands for an unparsable sender, and is allowed only by sources that
// do not restrict senders. An error means a temporary failure.
func (l *Logins) MaySend(ctx context.Context, names []string, login string, a mail.Address) (bool, error) {
	by := l.records.find(login, names)
	if len(by) == 0 {
		return false, fmt.Errorf("cannot check the sender address: this node no longer knows which backend authenticated %s; the client must log in again", login)
	}
	var errs []error
	for _, x := range by {
		s := (*l.sources.Load())[x.source]
		if s == nil {
			errs = append(errs, fmt.Errorf("authentication backend %s was removed from the configuration", x.source))
			continue
		}
		allowed, err := s.allowsSender(ctx, login, a, x)
		if allowed {
			return true, nil
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("authentication backend %s: cannot look up the users who may send from %s: %w", x.source, a, err))
		}
	}
	return false, errors.Join(errs...)
}

// allowsSender reports whether this source lets login use the address. If the backend ignores domains, an
// owner listed as bob@corp.example matches bob.
func (s *Source) allowsSender(ctx context.Context, login string, a mail.Address, record authRecord) (bool, error) {
	if s.Senders == nil || a.IsNull() {
		return s.Senders == nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	text, err := s.Senders(ctx, login, a)
	return slices.ContainsFunc(strings.FieldsFunc(text, isSeparator), func(name string) bool {
		name = mail.FoldLogin(name)
		local, _, _ := strings.Cut(name, "@")
		return name == login || name == record.account || (record.ignoresDomain && local == record.account)
	}), err
}

// isSeparator reports whether r separates the logins in a list.
func isSeparator(r rune) bool { return r == ',' || unicode.IsSpace(r) }
