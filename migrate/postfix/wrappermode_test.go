package postfix

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWrapperModeBecomesImplicitTLS(t *testing.T) {
	for value, want := range map[string]bool{"yes": true, "no": false} {
		main := filepath.Join(t.TempDir(), "main.cf")
		text := "relayhost = [smtp.example]:2465\nsmtp_tls_security_level = encrypt\nsmtp_tls_wrappermode = " + value + "\n"
		if err := os.WriteFile(main, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		result, err := Convert(Source{Main: main, Hostname: "machine.example"})
		if err != nil {
			t.Fatal(err)
		}
		if got := result.Format("main.cf", "node: n1\n"); strings.Contains(got, "implicit: true") != want {
			t.Errorf("smtp_tls_wrappermode = %s gives\n%s", value, got)
		}
	}
}
