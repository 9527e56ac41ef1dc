package auth

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/admin/api"
)

func TestLoginRecordFallsBackToPeerAddress(t *testing.T) {
	for forwarded, want := range map[string]string{"": "127.0.0.1", "192.0.2.7": "192.0.2.7"} {
		var got string
		a := &Authenticator{}
		a.o.Record = func(l api.WebLogin) { got = l.Client }
		r := httptest.NewRequest(http.MethodPost, "/login", nil)
		if r.RemoteAddr = "127.0.0.1:4000"; forwarded != "" {
			r.Header.Set("X-Forwarded-For", forwarded)
		}
		if a.recordLogin(r, api.WebLogin{}, nil); got != want {
			t.Errorf("client with X-Forwarded-For %q = %q, want %q", forwarded, got, want)
		}
	}
}

func TestPasswordTypedAsNameIsNotRecorded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "people")
	if err := os.WriteFile(path, []byte("listed:{SHA}AAAAAAAAAAAAAAAAAAAAAAAAAAA=\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	passwords, err := OpenPasswordFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for typed, exists := range map[string]bool{"listed": true, "Lena": true, "plum-7731": false} {
		var log strings.Builder
		var recorded string
		a := New(Options{
			Roles: Roles{Viewer: []string{"*"}, Admin: []string{"user:lena"}}, Passwords: passwords,
			Log: slog.New(slog.NewTextHandler(&log, nil)), Record: func(l api.WebLogin) { recorded = l.User },
		})
		err := a.Login(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/login", nil), typed, "wrong")
		if !errors.Is(err, ErrBadCredentials) || recorded == "" || (recorded == typed) != exists || strings.Contains(log.String(), typed) != exists {
			t.Errorf("Login(%s) = %v, recorded as %q and logged as %s", typed, err, recorded, log.String())
		}
	}
}
