package login

import (
	"context"
	"strings"
	"sync"
	"time"

	"quorumta/mail"
)

// Fold is the one form of a login's name, by which it is compared.
func Fold(name string) string { return mail.FoldLogin(name) }

const (
	// nowhere and nothing are a domain and a detail that no login has.
	nowhere = "no-such-domain.invalid"
	nothing = "no-such-detail"
)

// account is a login without what a back end does not look at: if "bob@anything" leads to the
// account bob it is bob, and "bob+news" too if +news makes no difference. Otherwise a rule about
// bob would not hold for bob@anything. same reports whether another name leads to the same account.
func account(login string, same func(name string) (bool, error)) (Answer, error) {
	at := strings.LastIndexByte(login, '@')
	if at <= 0 {
		at = len(login)
	}
	bare, err := same(login[:at] + "@" + nowhere)
	if err != nil && at < len(login) {
		return Answer{}, err
	}
	if bare {
		login = login[:at]
	}
	if plus := strings.IndexByte(login[:at], '+'); plus > 0 {
		ignored, err := same(login[:plus+1] + nothing + login[at:])
		if err != nil {
			return Answer{}, err
		}
		if ignored {
			login = login[:plus] + login[at:]
		}
	}
	return Answer{Login: login, Bare: bare}, nil
}

// sameAccount reports whether a login is that of an answer, with a domain or a detail that the back end
// does not look at.
func sameAccount(login string, x Answer) bool {
	name, domain, _ := strings.Cut(login, "@")
	account, at, _ := strings.Cut(x.Login, "@")
	plain, _, _ := strings.Cut(name, "+")
	return (name == account || plain == account) && (x.Bare || domain == at)
}

// habits remember what a back end does not look at that can only be asked with a password. The
// zero value is ready; safe for concurrent use.
type habits struct {
	mu sync.Mutex
	// ignores says whether a domain and a detail make no difference, by their stand-ins.
	ignores map[string]habit
}

type habit struct {
	ignored bool
	until   time.Time
}

// habitLasts is how long a back end is not asked again: what it does changes with its settings.
const habitLasts = time.Hour

// account is that of somebody whom check has let in. The back end is told of no client: a wrong
// name is nobody's fault.
func (h *habits) account(ctx context.Context, a Attempt, login string, check func(context.Context, Attempt) (Answer, error)) (Answer, error) {
	return account(login, func(name string) (bool, error) {
		what := nowhere
		if !strings.HasSuffix(name, nowhere) {
			what = nothing
		}
		h.mu.Lock()
		known, ok := h.ignores[what]
		h.mu.Unlock()
		if ok && time.Now().Before(known.until) {
			return known.ignored, nil
		}
		answer, err := check(ctx, Attempt{Login: name, Password: a.Password})
		if err != nil {
			return false, err
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.ignores == nil {
			h.ignores = map[string]habit{}
		}
		h.ignores[what] = habit{answer.Login != "", time.Now().Add(habitLasts)}
		return answer.Login != "", nil
	})
}
