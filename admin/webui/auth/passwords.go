package auth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
	"quorumta/mail"
	"quorumta/security/clientlimit"
	"quorumta/security/login"
)

// PasswordFile is a password file with one NAME:HASH per line, as written by htpasswd or with "openssl passwd". It is
// reloaded when it changes.
type PasswordFile struct {
	path     string
	verifier *login.Passwords

	mu       sync.Mutex   // guards the fields below
	log      *slog.Logger // nil disables logging of invalid lines
	stamp    fileutil.Stamp
	hashes   map[string]string
	parseErr error // describes the invalid lines
}

// OpenPasswordFile loads a password file, and skips its invalid lines. After an error, the result accepts no login
// until the file can be read.
func OpenPasswordFile(path string) (*PasswordFile, error) {
	f := &PasswordFile{path: path}
	f.verifier = login.NewPasswords(login.PasswordsOptions{
		Name: "view", Limiter: login.NewHashLimiter(), Cache: login.NewSuccessCache(time.Now),
		Find: func(_ context.Context, name string) (string, error) { return f.lookupHash(name) },
	})
	_, err := f.lookupHash("")
	return f, err
}

// Path returns the path of the file.
func (f *PasswordFile) Path() string { return f.path }

// setLogger sets the logger for invalid lines, and logs the current ones.
func (f *PasswordFile) setLogger(log *slog.Logger) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.log = log
	f.reportLocked()
}

// reportLocked logs the invalid lines, if there are any and a logger is set.
func (f *PasswordFile) reportLocked() {
	if f.parseErr != nil && f.log != nil {
		f.log.Error("ignoring invalid lines in the web UI password file", "file", f.path, "error", f.parseErr)
	}
}

// ReadHashes parses lines of a name, a colon or space, and a hash. It skips invalid lines and names that occur
// more than once, and returns an error that lists them all.
func ReadHashes(text []byte) (map[string]string, error) {
	hashes := map[string]string{}
	seen := map[string]bool{}
	var errs []error
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		name, hash, ok := strings.Cut(line, ":")
		if !ok {
			name, hash, ok = strings.Cut(line, " ")
		}
		name = mail.FoldLogin(name)
		hash = strings.TrimSpace(hash)
		switch {
		case !ok || name == "" || hash == "":
			errs = append(errs, fmt.Errorf("line %d: expected NAME:HASH; generate a hash with openssl passwd -6", n))
			continue
		case seen[name]: // one of them may be a password that was meant to be revoked
			delete(hashes, name)
			errs = append(errs, fmt.Errorf("line %d: duplicate user %s", n, name))
			continue
		}
		seen[name] = true
		hashes[name] = hash
	}
	return hashes, errors.Join(errs...)
}

// lookupHash returns a user's password hash, or "" if there is none. It first reloads the file if that has
// changed.
func (f *PasswordFile) lookupHash(name string) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	stamp, err := fileutil.ReadStamp(f.path)
	if err != nil {
		return "", fmt.Errorf("cannot read the web UI password file: %w", err)
	}
	changed := f.hashes == nil || stamp != f.stamp
	incomplete := changed && fileutil.IsBeingWritten(f.path)
	if incomplete && f.hashes == nil {
		return "", fmt.Errorf("the web UI password file %w", fileutil.ErrBeingWritten)
	}
	if changed && !incomplete {
		text, err := textfile.Read(f.path)
		if err != nil {
			return "", fmt.Errorf("cannot read the web UI password file: %w", err)
		}
		f.hashes, f.parseErr = ReadHashes(text)
		f.stamp = stamp
		f.reportLocked()
	}
	return f.hashes[mail.FoldLogin(name)], nil
}

// allHashes returns the hashes by name, as of the last time that the file was readable. The caller must not modify them.
func (f *PasswordFile) allHashes() map[string]string {
	_, _ = f.lookupHash("") // a login reports the error
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hashes
}

// Has reports whether the file has a password for the name.
func (f *PasswordFile) Has(name string) (bool, error) {
	hash, err := f.lookupHash(name)
	return hash != "", err
}

// fingerprint returns a short value that changes with the user's password hash without revealing it. It returns "none"
// if the user has no entry or the file cannot be read.
func (f *PasswordFile) fingerprint(name string) string {
	hash, err := f.lookupHash(name)
	if err != nil || hash == "" {
		return "none"
	}
	return hashFingerprint(hash)
}

// hashFingerprint returns the fingerprint of a password hash.
func hashFingerprint(hash string) string {
	sum := sha256.Sum256([]byte("mark" + hash))
	return hex.EncodeToString(sum[:6])
}

// Errors from Login. Their text is shown to the user.
var (
	ErrBadCredentials     = errors.New("incorrect user name or password")
	ErrLockedOut          = errors.New("too many failed login attempts; try again in ten minutes")
	ErrBackendUnavailable = errors.New("cannot verify the password because the authentication backend is unavailable; try again later")
	ErrRevoked            = errors.New("your access has been revoked; ask an administrator to allow it again")
	ErrNoRole             = errors.New("your account has no role in the web UI; ask an administrator to add it to web.roles")
)

// Login verifies a name and password, subject to lockouts, and starts a session.
func (a *Authenticator) Login(w http.ResponseWriter, r *http.Request, name, password string) error {
	if !login.WellFormed(name, password) { // hashing a very long password costs as much as many attempts
		return ErrBadCredentials
	}
	client := clientlimit.RequestAddr(r)
	start := time.Now()
	key := lockoutKey(client, name)
	if !a.o.FailedLogins.BeginAttempt(key, start) {
		return ErrLockedOut
	}
	t, err := a.checkUnlessLockedOut(r.Context(), client, name, password)
	if err != nil || t.Name != "" {
		a.o.FailedLogins.CancelAttempt(key, start)
	}
	switch {
	case errors.Is(err, ErrLockedOut):
		return ErrLockedOut
	case err != nil:
		a.o.Log.WarnContext(r.Context(), "cannot verify web UI login", "by", a.RecordedName(name), "error", err)
		return ErrBackendUnavailable
	case t.Name == "":
		a.o.Log.WarnContext(r.Context(), "web UI login refused", "by", a.RecordedName(name), "peer", r.RemoteAddr)
		if a.o.ShareFailure != nil {
			a.o.ShareFailure(context.WithoutCancel(r.Context()), key)
		}
		err = ErrBadCredentials
	case a.isBlocked(t.Name) || a.isBlocked(name):
		err = ErrRevoked
	case a.roles().permissions(t).IsZero():
		err = ErrNoRole
	default:
		a.addLoggedIn(name)
		a.startSession(w, r, t, "password")
		return nil
	}
	a.recordLogin(r, api.WebLogin{User: cmp.Or(t.Name, a.RecordedName(name)), Method: "password"}, err)
	return err
}

// CountFailure counts a login that has failed on another node toward the lockout of its client.
func (a *Authenticator) CountFailure(client string) {
	a.o.FailedLogins.BeginAttempt(client, time.Now())
}

// unknownUser is recorded in place of a name that is not known to exist.
const unknownUser = "(unknown user)"

// RecordedName returns the name to log and record for a failed login. People type their password into the name
// field, so that is unknownUser unless the name has a role, is in the password file, has been revoked or has logged
// in before.
func (a *Authenticator) RecordedName(typed string) string {
	namesUser := func(entry string) bool { return entry != "*" && ticket{Name: typed}.matches(entry) }
	if slices.ContainsFunc(a.roles().entries(), namesUser) || a.isBlocked(typed) {
		return typed
	}
	if f := a.Passwords(); f != nil {
		if listed, _ := f.Has(typed); listed { // Login reports an unreadable file
			return typed
		}
	}
	if a.o.Fingerprint != nil && a.o.Fingerprint(typed) != "" {
		return typed
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.loggedIn[mail.FoldLogin(typed)] {
		return typed
	}
	return unknownUser
}

// maxLoggedIn is the size at which Authenticator.loggedIn is cleared.
const maxLoggedIn = 10_000

// addLoggedIn records that a name exists.
func (a *Authenticator) addLoggedIn(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.loggedIn == nil || len(a.loggedIn) >= maxLoggedIn {
		a.loggedIn = map[string]bool{}
	}
	a.loggedIn[mail.FoldLogin(name)] = true
}

// checkPassword verifies a password against the file, and then against the other backends. The ticket has no
// name if the password is wrong.
func (a *Authenticator) checkPassword(ctx context.Context, client netip.Addr, name, password string) (t ticket, err error) {
	if f := a.Passwords(); f != nil {
		result, err := f.verifier.Check(ctx, login.Attempt{Login: mail.FoldLogin(name), Password: password, Client: client})
		if err != nil || result.Login != "" {
			return ticket{Name: result.Login, FileFingerprint: f.fingerprint(result.Login)}, err
		}
	}
	if a.o.Check != nil {
		t.Name, err = a.o.Check(ctx, client, name, password)
		if t.Name != "" && a.o.Fingerprint != nil {
			t.CredentialFingerprint = a.o.Fingerprint(t.Name)
			t.NotRecheckable = t.CredentialFingerprint == ""
		}
	}
	return t, err
}

// LockoutTracker tracks cluster-wide lockouts after failed logins.
type LockoutTracker interface {
	IsLockedOut(ctx context.Context, client netip.Addr, name string) (bool, error)
	RecordAttempt(ctx context.Context, client netip.Addr, name string, right bool)
}

// checkUnlessLockedOut calls checkPassword unless the client is locked out cluster-wide, and reports the attempt
// to LockoutTracker.
func (a *Authenticator) checkUnlessLockedOut(ctx context.Context, client netip.Addr, name, password string) (t ticket, err error) {
	if a.o.Lockouts == nil {
		return a.checkPassword(ctx, client, name, password)
	}
	lockouts := a.o.Lockouts()
	if lockedOut, err := lockouts.IsLockedOut(ctx, client, name); lockedOut || err != nil {
		return t, cmp.Or(err, ErrLockedOut)
	}
	t, err = a.checkPassword(ctx, client, name, password)
	if err == nil {
		lockouts.RecordAttempt(ctx, client, name, t.Name != "")
	}
	return t, err
}

// lockoutKey returns the key under which failed logins are counted: the client's address, or the user name if
// a proxy hides the address. That way one client behind the proxy cannot lock out all others.
func lockoutKey(client netip.Addr, name string) string {
	if !client.IsValid() {
		return "name " + mail.FoldLogin(name)
	}
	return clientlimit.AddrKey(client)
}
