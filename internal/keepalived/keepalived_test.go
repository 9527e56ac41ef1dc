package keepalived

import (
	"net/netip"
	"os"
	"strings"
	"testing"
)

const shippedInTree = "../../deploy/keepalived/keepalived.conf"

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestOrigins(t *testing.T) {
	current := readText(t, shippedInTree)
	earlier := readText(t, "testdata/51cc24f3.conf")
	settings := Settings{netip.MustParseAddr("192.0.2.7"), "ens3", 77, "[::1]:9000"}
	withoutChecksum := func(template string) string {
		_, rest, _ := strings.Cut(settings.Render(template), "\n")
		return rest
	}
	for name, c := range map[string]struct {
		text string
		want Origin
	}{
		"command":          {settings.Render(current), OriginGenerated},
		"earlier command":  {settings.Render(earlier), OriginGenerated},
		"earlier playbook": {withoutChecksum(earlier), OriginGenerated},
		"earlier copy":     {withoutChecksum(readText(t, "testdata/28b0bacb.conf")), OriginGenerated},
		"copy":             {withoutChecksum(current), OriginCopied},
		"edited":           {strings.Replace(settings.Render(current), "ens3", "ens4", 1), OriginCustom},
		"extended":         {withoutChecksum(earlier) + "vrrp_instance web {}\n", OriginCustom},
	} {
		if got := originOf(c.text, shippedInTree); got != c.want {
			t.Errorf("%s: got the origin %d, want %d", name, got, c.want)
		}
	}
	if !(File{Text: current}).SendsCheckMarker() || (File{Text: earlier}).SendsCheckMarker() {
		t.Error("only the current template must mark its health check")
	}
}

func TestReadReturnsTheRenderedSettings(t *testing.T) {
	path := t.TempDir() + "/keepalived.conf"
	if f, err := Read(path); err != nil || f.Origin != OriginAbsent {
		t.Errorf("got %+v, %v for a missing file", f, err)
	}
	settings := Settings{netip.MustParseAddr("192.0.2.7"), "ens3", 77, "[::1]:9000"}
	if err := os.WriteFile(path, []byte(settings.Render(readText(t, shippedInTree))), 0o644); err != nil {
		t.Fatal(err)
	}
	if f, err := Read(path); err != nil || f.Settings != settings || f.Origin != OriginGenerated {
		t.Errorf("got %+v, %v, want %+v", f, err, settings)
	}
}

func TestReaches(t *testing.T) {
	for listen, want := range map[string]bool{
		"127.0.0.1:9125": true, ":9125": true, "0.0.0.0:9125": true, "[::]:9125": true, "localhost:9125": true,
		"10.0.0.1:9125": false, "[::1]:9125": false, ":9126": false, "": false,
	} {
		if got := (Settings{Metrics: "127.0.0.1:9125"}).HealthCheckReaches(listen); got != want {
			t.Errorf("Reaches(%q) = %t", listen, got)
		}
	}
}

func TestOnlyANondefaultRouterIDIsPrinted(t *testing.T) {
	for id, want := range map[int]string{21: " --floating-address 10.0.0.10", 25: " --floating-address 10.0.0.10 --router-id 25"} {
		if got := JoinFlags("10.0.0.10", id); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
