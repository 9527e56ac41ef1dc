package access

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
	"os"
	"strings"
	"sync"
	"time"

	"quorumta/internal/security/clientlimit"
	"quorumta/internal/security/login"
	"quorumta/internal/system/textfile"
)

// File is a file with a name and a hash on each line, "lena:$6$…", as htpasswd and
// "openssl passwd" write them. It is read again when it has changed.
type File struct {
	path  string
	check *login.Passwords
	log   *slog.Logger // nil: nobody is told of mistakes

	mu     sync.Mutex // guards all below
	stamp  time.Time
	size   int64
	hashes map[string]string
	wrong  error // the lines that are left out
}

// OpenFile reads a file of passwords. Lines with mistakes are left out, and told by Mistakes.
func OpenFile(path string) (*File, error) {
	f := &File{path: path}
	f.check = login.NewPasswords(login.Stored{
		Name: "view", Work: login.NewWork(), Recent: login.NewRecent(time.Now),
		Find: func(_ context.Context, name string) (string, error) { return f.find(name) },
	})
	_, err := f.find("")
	return f, err
}

// Mistakes are the lines that are left out, nil for none.
func (f *File) Mistakes() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.wrong
}

// reports has a log hear of mistakes, first of those that are there.
func (f *File) reports(log *slog.Logger) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.log = log
	f.reportLocked()
}

func (f *File) reportLocked() {
	if f.wrong != nil && f.log != nil {
		f.log.Error("ignoring invalid lines in the web UI password file", "file", f.path, "error", f.wrong)
	}
}

// ReadHashes reads lines of a name, a colon or blanks, and a hash. A line with a mistake is left
// out, and so is a name that stands there twice; the error tells of all of them.
func ReadHashes(text []byte) (map[string]string, error) {
	hashes, seen := map[string]string{}, map[string]bool{}
	var wrong []error
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		name, hash, ok := strings.Cut(line, ":")
		if !ok {
			name, hash, ok = strings.Cut(line, " ")
		}
		name, hash = login.Fold(name), strings.TrimSpace(hash)
		switch {
		case !ok || name == "" || hash == "":
			wrong = append(wrong, fmt.Errorf("line %d: expected NAME:HASH; generate a hash with openssl passwd -6", n))
			continue
		case seen[name]: // one of them may be a password that was to end
			delete(hashes, name)
			wrong = append(wrong, fmt.Errorf("line %d: duplicate user %s", n, name))
			continue
		}
		seen[name], hashes[name] = true, hash
	}
	return hashes, errors.Join(wrong...)
}

func (f *File) find(name string) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	info, err := os.Stat(f.path)
	if err != nil {
		return "", fmt.Errorf("cannot read the web UI password file: %w", err)
	}
	if f.hashes == nil || !info.ModTime().Equal(f.stamp) || info.Size() != f.size {
		text, err := textfile.Read(f.path)
		if err != nil {
			return "", fmt.Errorf("cannot read the web UI password file: %w", err)
		}
		f.hashes, f.wrong = ReadHashes(text)
		f.stamp, f.size = info.ModTime(), info.Size()
		f.reportLocked()
	}
	return f.hashes[login.Fold(name)], nil
}

// mark tells passwords apart without telling them.
func (f *File) mark(name string) string {
	hash, err := f.find(name)
	if err != nil || hash == "" {
		return "none"
	}
	sum := sha256.Sum256([]byte("mark" + hash))
	return hex.EncodeToString(sum[:6])
}

// What a login by password can fail with; they are for people.
var (
	ErrWrong  = errors.New("incorrect user name or password")
	ErrOften  = errors.New("too many failed login attempts; try again in ten minutes")
	ErrNobody = errors.New("cannot verify the password because the authentication backend is unavailable; try again later")
	ErrNoRole = errors.New("your account has no role in the web UI; ask an administrator to add it to web.roles")
)

// Login begins a session by name and password.
func (d *Door) Login(w http.ResponseWriter, r *http.Request, name, password string) error {
	if !login.Possible(name, password) { // a long password costs as much time as many
		return ErrWrong
	}
	client, began := clientlimit.Asking(r), time.Now()
	who := guesser(client, name)
	if !d.o.Guesses.May(who, began) {
		return ErrOften
	}
	t, err := d.allowed(r.Context(), client, name, password)
	if err != nil || t.Name != "" {
		d.o.Guesses.Forgive(who, began)
	}
	switch {
	case errors.Is(err, ErrOften):
		return ErrOften
	case err != nil:
		d.o.Log.WarnContext(r.Context(), "cannot verify web UI login", "by", name, "error", err)
		return ErrNobody
	case t.Name == "":
		d.o.Log.WarnContext(r.Context(), "web UI login refused", "by", name, "peer", r.RemoteAddr)
		return ErrWrong
	case d.o.Roles.of(t) == "":
		return ErrNoRole
	}
	d.admit(w, r, t)
	return nil
}

// known asks the file first, and then whoever else knows passwords.
func (d *Door) known(ctx context.Context, client netip.Addr, name, password string) (t ticket, err error) {
	if f := d.o.Passwords; f != nil {
		answer, err := f.check.Check(ctx, login.Attempt{Login: login.Fold(name), Password: password, Client: client})
		if err != nil || answer.Login != "" {
			return ticket{Name: answer.Login, Mark: f.mark(answer.Login)}, err
		}
	}
	if d.o.Check != nil {
		t.Name, err = d.o.Check(ctx, client, name, password)
		if t.Name != "" && d.o.Proof != nil {
			t.Proof = d.o.Proof(t.Name)
			t.Unproven = t.Proof == ""
		}
	}
	return t, err
}

// Bars know who is barred everywhere for wrong passwords, and hear of those that are tried here.
type Bars interface {
	Barred(ctx context.Context, client netip.Addr, name string) (bool, error)
	Tried(ctx context.Context, client netip.Addr, name string, right bool)
}

// allowed is known for those who are not barred elsewhere.
func (d *Door) allowed(ctx context.Context, client netip.Addr, name, password string) (t ticket, err error) {
	if d.o.Bars == nil {
		return d.known(ctx, client, name, password)
	}
	bars := d.o.Bars()
	if barred, err := bars.Barred(ctx, client, name); barred || err != nil {
		return t, cmp.Or(err, ErrOften)
	}
	if t, err = d.known(ctx, client, name, password); err == nil {
		bars.Tried(ctx, client, name, t.Name != "")
	}
	return t, err
}

// guesser is by whom guesses count: the client, or the name where a proxy does not say who that is.
// There nobody shuts out all others.
func guesser(client netip.Addr, name string) string {
	if !client.IsValid() {
		return "name " + login.Fold(name)
	}
	return clientlimit.At(client)
}
