package login

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// written are hashes of "open sesame" as crypt(3), openssl passwd, doveadm pw and
// slappasswd write them.
var written = []string{
	"$1$abcdefgh$9qMkHazuSy1Q8myEum7yb/",
	"$5$saltsaltsaltsalt$EHLyHXQ/sD5YeLFki3vi2iwPTWCvemZWpD2ZcVxNSm.",
	"$5$iqe46IKR37EOGjUt$HBev5Z6siHYspaWun9pf01qVYiYXzJ3M4ktI0IUt2O7",
	"$6$rounds=1400$anotherlongsalt$NqcCt5tD8604Nlm9o2plsNKmZtChzuPSg6FHswkxxAxbD7Tz1pqqpyjUhy2C/jvGrsRDfflkSieceIQ9GFsUV1",
	"$6$salt$Y6g9DOGvmKi.rUZj4wYRsu81e/xiQjZOHDVgZQsASfa8nA3EvFKBHUDMWxS2ICbOEloc1kersS3PKn8yosbNh1",
	"$2b$05$abcdefghijklmnopqrstuupx2xBUC4954936wVIjyyPHmUBFu0wCW",
	"$2a$05$abcdefghijklmnopqrstuupx2xBUC4954936wVIjyyPHmUBFu0wCW",
	"$2y$05$abcdefghijklmnopqrstuupx2xBUC4954936wVIjyyPHmUBFu0wCW",
	"$y$j9T$F5Jx5fExrKuPp53xLKQ..1$6JlLzEdKMvGk83Zgd3owplAejssJr2SFlJFlOc7i54A",
	"$7$CU..../....SodiumChloride$9xr30JaBz8i030a7gcTrFnJcKK9Kwxe4ZeFftBOscB2",
	"{SHA}W8r/fyL/UzygmbNAjq2HbA67qac=",
	"{ssha}5k5EFONc2mJrM2dhdBCLIUAnOl/zkxY3",
	"{SSHA.HEX}dfc9ea16f02c5220574e57809763c8ac309cce9845e41158",
	"{SHA256}Qe9LsLI2YeZjAarDYGaRLawDeCe0rmOnsRZaWqk+1Os=",
	"{SHA256.HEX}41ef4bb0b23661e66301aac36066912dac037827b4ae63a7b1165a5aa93ed4eb",
	"{SSHA256}7syktzsLlMqx68KPRKF/fd6esSntELwGOsMF3QehIxk1b0a/",
	"{SHA512}hHDN078e+F1fCSvOWuWvl85QggSBv0OyQTgH/sN+J4W1M6ZdTH1xaVsUHYHrzUtsTe9ChOYGfwud3DGLGyMCBQ==",
	"{SSHA512}eM/Gwy5cWDvIkMuCNmfZuaT5eOQpOaYiwN+O5RWzXcAy2Y4iLTGCcBVIG1SvH4l0oDmEJKTLeBuLcZU0p+QvVKBe5jU=",
	"{SMD5}aJNafZm9Tv/ZbqeGtiJaKHoL3g0=",
	"{LDAP-MD5}VO827HEgH9+dFCP9Jvl/aw==",
	"{PLAIN-MD5}54ef36ec71201fdf9d1423fd26f97f6b",
	"{MD5}$1$9m8E8MmZ$9rmYCl10tBWag9XbXu0vm/",
	"{MD5-CRYPT}$1$29I0qNKa$47LPrrB2Oaq7N3fY7RFDT0",
	"{SHA256-CRYPT}$5$ELGUjQ3QXd029/0u$LPyGAzyX4rQlBzV8vxELHlykA87LDcGPaLn.M7PHlyC",
	"{SHA512-CRYPT}$6$yX8.RP8jCQ1oazXg$8mssqX5gP4H1d26/XVLAd9/Jd8TPyceO0NW1LzWX/ETvwYBt.RXSG7yWxQ9nU9bSAX6P260j7a.5d1K6p.yMo0",
	"{BLF-CRYPT}$2y$05$HbM7gtsiGRBiKMsw7WprOeLOEWf6dV1QU5O5I96KFx.myHY6TpBWG",
	"{CRYPT}$2y$05$OHHOfu.GGAaw.dniC3lEK.tax/6ffHIS99a.lwrDvn4hvlKxc7g26",
	"{ARGON2I}$argon2i$v=19$m=32768,t=4,p=1$Y4fo8tU4GpFP3yoeBU607w$Ex9tu5K7KRR441idW2JHoXio9OXZ7wzv0/ipDUh+IV8",
	"$argon2id$v=19$m=65536,t=3,p=1$VKyewX/yKQgq1JYNtWkHrg$t5pKoh1hmg2AbHTd7Ght4aAZbxbP6GxMmP50AlfUm0E",
	"{PBKDF2}$1$53Vgw.hsFsfiPWcw$5000$643492385bcc60a847f462c5b3c22dd0bbcc8567",
}

func TestHashesOfRealPrograms(t *testing.T) {
	for i, text := range written {
		suffix := []string{"", ":1000:1000::/home/ann::", "\n"}[i%3]
		s, err := ParseHash(text+suffix, false)
		if err != nil || !s.Matches("open sesame") {
			t.Errorf("%s%q: the correct password does not match (Parse error: %v)", text, suffix, err)
		}
		if s.Matches("open sesamf") || s.Matches("") {
			t.Errorf("%s: a wrong password matches", text)
		}
	}
}

// Checks unusual passwords against hashes from crypt(3) and doveadm.
func TestUnusualPasswordsMatchExternalHashes(t *testing.T) {
	passwords := []string{"Schlüssel für €", strings.Repeat("long ", 16), "%s$6$:{PLAIN}"}
	python := testenv.RequirePython(t, "python3", "crypt")
	doveadm := testenv.RequireProgram(t, "dovecot-core", "doveadm")
	hashed := func(name string, args ...string) string {
		out, err := exec.CommandContext(t.Context(), name, args...).Output()
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		return strings.TrimSpace(string(out))
	}
	for _, word := range passwords {
		var list []string
		for _, salt := range []string{
			"$1$a", "$5$rounds=1000$abcdefghijklmnop", "$6$xy", "$2b$04$abcdefghijklmnopqrstuu", "$y$j75$F5Jx5fExrKuPp53xLKQ..1", "$7$8U..../....abc",
		} {
			list = append(list, hashed(python, "-W", "ignore", "-c", "import crypt,sys; print(crypt.crypt(sys.argv[1], sys.argv[2]))", word, salt))
		}
		for _, name := range []string{"SSHA", "SSHA512", "SHA512-CRYPT", "PBKDF2", "ARGON2ID", "SCRAM-SHA-1", "SCRAM-SHA-256"} {
			list = append(list, hashed(doveadm, "pw", "-s", name, "-p", word))
		}
		for _, text := range list {
			if s, err := ParseHash(text, false); err != nil || !s.Matches(word) || s.Matches(word+"x") && !strings.Contains(text, "$2b$") {
				t.Errorf("want only %q to match %s (Parse error: %v)", word, text, err)
			}
		}
	}
}

// No password matches an empty, locked, malformed or too costly stored value.
func TestInvalidStoredValuesMatchNoPassword(t *testing.T) {
	const sha = "$6$salt$Y6g9DOGvmKi.rUZj4wYRsu81e/xiQjZOHDVgZQsASfa8nA3EvFKBHUDMWxS2ICbOEloc1kersS3PKn8yosbNh1"
	for text, want := range map[string]error{
		"": errNoPassword, " ": errNoPassword, ":1000:": errNoPassword, "*": errAccountLocked, "!": errAccountLocked,
		"!!": errAccountLocked, "!*": errAccountLocked, "x": errAccountLocked, "x:1000:1000": errAccountLocked,
		"!" + sha: errAccountLocked, "*{PLAIN}secret": errAccountLocked, "{PLAIN}": errNoPassword,
		"{CLEARTEXT}:1:1": errNoPassword, "{SSHA}": errNoPassword, "{CRYPT}": ErrUnknownHash, "{CRYPT}x": ErrUnknownHash,
		"{NTLM}abc": ErrUnknownHash, "{SSHA}abcd": ErrUnknownHash, "{SSHA}not base64!": ErrUnknownHash,
		"{PBKDF2}$1$a$0$": ErrUnknownHash, "{PBKDF2}x": ErrUnknownHash,
		"{SCRAM-SHA-256}": errNoPassword, "{SCRAM-SHA-256}4096,,,": ErrUnknownHash, "{SCRAM-SHA-1}0,YQ==,5en6G6MezRroT3XKqkdPOmY/BfQ=,": ErrUnknownHash,
		"{SCRAM-SHA-1}999999999,YQ==,5en6G6MezRroT3XKqkdPOmY/BfQ=,x": ErrHashTooCostly,
		"$6$": ErrUnknownHash, "$6$salt$": ErrUnknownHash, "$6$salt": ErrUnknownHash,
		"$6$salt$short": ErrUnknownHash, "$6$rounds=x$salt$" + sha[8:]: ErrUnknownHash, "$1$$": ErrUnknownHash,
		"$2b$05$": ErrUnknownHash, "$2b$05$abcdefghijklmnopqrstuu": ErrUnknownHash,
		"$2x$05$abcdefghijklmnopqrstuupx2xBUC4954936wVIjyyPHmUBFu0wCW": ErrUnknownHash,
		"$y$": ErrUnknownHash, "$y$j9T$": ErrUnknownHash, "$y$j9T$salt$": ErrUnknownHash,
		"$7$": ErrUnknownHash, "$7$CU..../....$": ErrUnknownHash, "$9$abc$def": ErrUnknownHash,
		"$argon2id$": ErrUnknownHash, "$argon2id$v=19$m=0,t=0,p=0$YWJj$YWJj": ErrUnknownHash, "$argon2id$v=19$m=65536,t=3,p=1$$": ErrUnknownHash,
		"$argon2id$v=19$m=4000000000,t=3,p=1$VKyewX/yKQgq1JYNtWkHrg$t5pKoh1hmg2AbHTd7Ght4aAZbxbP6GxMmP50AlfUm0E": ErrHashTooCostly,
		"$6$rounds=999999999$salt$" + sha[8:]: ErrHashTooCostly, "$2b$31$abcdefghijklmnopqrstuupx2xBUC4954936wVIjyyPHmUBFu0wCW": ErrHashTooCostly,
	} {
		for _, plain := range []bool{false, true} {
			s, err := ParseHash(text, plain)
			if !errors.Is(err, want) {
				t.Errorf("Parse(%q, %t) error = %v, want %v", text, plain, err, want)
			}
			for _, password := range []string{"", text, strings.TrimLeft(text, "!*"), "secret", "*", "x"} {
				if s.Matches(password) {
					t.Errorf("password %q matches %q, want no match", password, text)
				}
			}
		}
	}
}

func TestPlaintextRequiresOptIn(t *testing.T) {
	for text, password := range map[string]string{
		"secret": "secret", "{PLAIN}secret": "secret", "{CLEAR}secret:1000:1000::/home": "secret", "secret::::::": "secret",
		"se:cret": "se:cret", "{PLAIN}se:cret": "se:cret", "!secret": "!secret", "$ecret": "$ecret", "*": "",
	} {
		if s, err := ParseHash(text, false); !errors.Is(err, ErrPlaintextPassword) && password != "" && text != "$ecret" || s.Matches(password) {
			t.Errorf("Parse(%q, false) error = %v, want ErrPlain and no match", text, err)
		}
		s, _ := ParseHash(text, true)
		if s.Matches(password) != (password != "") || s.Matches("secre") || s.Matches("se") || s.Matches("") || s.Matches(password+"x") {
			t.Errorf("want only the password %q to match %q", password, text)
		}
	}
}

// No stored value that parses matches the empty password.
func FuzzParse(f *testing.F) {
	for _, text := range written {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if s, err := ParseHash(text, true); err == nil && (s.match == nil || s.Matches("")) {
			t.Errorf("Parse(%q) succeeded, but the result matches the empty password or nothing", text)
		}
	})
}
