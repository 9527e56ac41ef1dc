package login

import (
	"errors"
	"testing"
	"time"
)

func TestCheckAccountStatus(t *testing.T) {
	now := time.Unix(20_000*24*60*60+5, 0)
	for text, want := range map[string]error{
		"$6$x": nil, "$6$x:": nil, "se:cret": nil, "$6$x:1000:1000::/home/bob:/bin/sh": nil,
		// shadow(5): last change, minimum age, maximum age, warning, inactivity, expiry, reserved.
		"$6$x:19000:0:99999:7:::": nil, "$6$x:19000:0:99999:7::20001:": nil, "$6$x:19000:0:99999:7::20000:": errAccountExpired,
		"$6$x:19900:0:90:7:::": errAccountExpired, "$6$x:19900:0:90:7:30::": nil, "$6$x:0:0:99999:7:::": errAccountExpired, "$6$x:::::::": nil,
		// Dovecot passwd-file: UID, GID, GECOS, home, shell, extra fields.
		"{SHA}x::::::": nil, "{SHA}x:1000:1000::/home/bob::nologin reason=gone": errLoginDisabled,
		"{SHA}x::::::userdb_quota_rule=*:storage=1G nologin=y": errLoginDisabled,
		"{SHA}x::::::nologin proxy=y host=192.0.2.1":           nil, "{SHA}x::::::userdb_mail=maildir:~/nologin": nil,
	} {
		if err := checkAccountStatus(text, now); !errors.Is(err, want) || (err == nil) != (want == nil) {
			t.Errorf("%s: %v, want %v", text, err, want)
		}
	}
}
