package httpapi

import (
	"bytes"
	"encoding/json"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// TestDocumentedAPIExamplesRun runs the examples in docs/api.md, changing only the webhook URL.
func TestDocumentedAPIExamplesRun(t *testing.T) {
	testenv.RequireProgram(t, "curl", "curl")
	languages := map[string][]string{
		"sh": {"sh", "-c"}, "python": {testenv.RequireProgram(t, "python3", "python3"), "-c"},
		"js": {testenv.RequireProgram(t, "nodejs", "node"), "--no-warnings", "--input-type=module", "-e"},
	}
	page, err := os.ReadFile("../../docs/api.md")
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewTLSServer(&receiver{})
	t.Cleanup(server.Close)
	h := startAPICluster(t, 1, "")
	ran := map[string]int{}
	for _, block := range regexp.MustCompile("(?s)```(sh|python|js)\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if block[1] == "sh" && !strings.HasPrefix(block[2], "curl ") {
			continue
		}
		script, program := strings.ReplaceAll(block[2], "https://shop.example/mail-events", server.URL), languages[block[1]]
		cmd := exec.CommandContext(t.Context(), program[0], append(program[1:], script)...)
		cmd.Env = append(os.Environ(), "API="+h.urls[0], "KEY="+h.keys["shop"], "no_proxy=127.0.0.1")
		out, err := cmd.CombinedOutput()
		var resp map[string]any
		if err != nil || json.Unmarshal(out, &resp) != nil || bytes.Contains(out, []byte(`"code"`)) || len(resp) == 0 {
			t.Errorf("example %s\nprinted %s, %v; want a successful JSON response", script, out, err)
		}
		ran[block[1]]++
	}
	if ran["sh"] < 5 || ran["python"] == 0 || ran["js"] == 0 {
		t.Errorf("examples by language = %v, want at least 5 sh, 1 python and 1 js", ran)
	}
	document, err := exec.CommandContext(t.Context(), "curl", "-sS", h.urls[0]+"/v1/openapi.json").Output()
	if err != nil || !json.Valid(document) || !bytes.Contains(document, []byte("/v1/MessageSend")) {
		t.Errorf("GET /v1/openapi.json = %.200s, %v; want JSON with MessageSend", document, err)
	}
}
