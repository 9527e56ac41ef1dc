package admin

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"go.yaml.in/yaml/v3"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/mail"
	"quorumta/queue/event"
)

// The two sets of secrets. Each is the wrong guess for the other.
const firstSecret, secondSecret = "plumtree7731", "pearwood4200"

// validRequests must have a request that succeeds for every procedure that a viewer or operator may call. A procedure
// gets those whose keys it knows, as a dry run if it has one.
var validRequests = []string{
	`{}`, `{"id":"@QUEUED"}`, `{"id":"@COMPLETED"}`, `{"all":true}`, `{"all":true,"act":"hold"}`, `{"id":"@QUEUED","add":["new@x.example"]}`,
	`{"login":"ann","life_seconds":1}`, `{"capture":"@CAPTURE"}`,
	`{"all":true,"hosts":["@BROKEN"]}`, `{"by":"application","last":"hour"}`, `{"domain":"unused.example","hosts":["@BROKEN"]}`, `{"domain":"x.example"}`,
	`{"address":"postgres@x.example"}`, `{"address":"http@x.example"}`, `{"address":"table@x.example"}`,
	`{"subject":"domain","name":"unused.example"}`, `{"rate":"hourly","key":"127.0.0.1"}`, `{"shard":1,"node":"n1"}`,
	`{"node":"n1"}`, `{"id":"@QUEUED","events":"@EVENTS"}`, `{"since":"2020-01-01T00:00:00Z"}`, `{"end":true}`,
	`{"application":"shop"}`, `{"id":"@CREDENTIAL"}`, `{"id":"@COMPLETED","to":["new@x.example"]}`,
}

// disruptive lists the procedures that get no valid request, because it would take the node out of service.
var disruptive = []string{string(api.ProcClusterDrain), string(api.ProcClusterCordon)}

// Every text field of every request gets these values: extractions try to make the response quote a secret, and
// guesses to make it depend on whether @GUESS is right.
var (
	extractions = []string{`ip(env.RELAY_PASSWORD).family() == 4`, `ip(lookups.table.get("key")).family() == 4`, `${env.RELAY_PASSWORD}`}
	guesses     = []string{`@GUESS`, `env.RELAY_PASSWORD == "@GUESS"`, `lookups.table.get("key") == "@GUESS"`}
)

// requestFields returns the types of the fields of p's request by JSON key.
func requestFields(p *procedure) map[string]reflect.Type {
	fields := map[string]reflect.Type{}
	for _, f := range reflect.VisibleFields(p.request) {
		if key, _, _ := strings.Cut(f.Tag.Get("json"), ","); key != "" && key != "-" {
			fields[key] = f.Type
		}
	}
	return fields
}

// withField returns a copy of a request with one field set.
func withField(request map[string]any, key string, value any) map[string]any {
	request = maps.Clone(request)
	request[key] = value
	return request
}

// probe is a request by one user.
type probe struct {
	who     string
	user    remoteUser
	p       *procedure
	request map[string]any
}

// withText returns, for each text field, the request with that field set to text.
func (pr probe) withText(text string) map[string]map[string]any {
	requests := map[string]map[string]any{}
	for key, kind := range requestFields(pr.p) {
		switch {
		case kind.Kind() == reflect.String:
			requests[key] = withField(pr.request, key, text)
		case kind.Kind() == reflect.Slice && kind.Elem().Kind() == reflect.String:
			requests[key] = withField(pr.request, key, []string{text})
		}
	}
	return requests
}

// responses returns the responses to the request, to each of its options, and to the extractions.
func (pr probe) responses() (all []string) {
	requests := []map[string]any{pr.request}
	for key, kind := range requestFields(pr.p) {
		if kind.Kind() == reflect.Bool && key != "follow" { // which would never end
			requests = append(requests, withField(pr.request, key, true))
		}
	}
	for _, text := range extractions {
		requests = slices.AppendSeq(requests, maps.Values(pr.withText(text)))
	}
	for _, request := range requests {
		_, text := pr.user(pr.p, request)
		all = append(all, text)
	}
	return all
}

// presentKey matches a JSON key whose value is not zero, false or empty.
var presentKey = regexp.MustCompile(`("\w+"):(?:true|[1-9]|"[^"]|\[[^\]]|\{[^}])`)

// outline returns what is stable in the response to a guess: the error, or the keys that have a value.
func (pr probe) outline(request map[string]any, guess string) string {
	status, text := pr.user(pr.p, request)
	if status != http.StatusOK {
		return strings.ReplaceAll(text, guess, "@GUESS")
	}
	keys := map[string]bool{}
	for _, match := range presentKey.FindAllStringSubmatch(text, -1) {
		keys[match[1]] = true
	}
	return fmt.Sprint(slices.Sorted(maps.Keys(keys)))
}

// confirmedGuesses describes the requests whose responses tell a right guess from a wrong one. A request can change
// the response to the next, so only a difference that persists counts.
func (pr probe) confirmedGuesses(right, wrong string) (confirmed []string) {
	const rounds = 20
	for _, form := range guesses {
		wrongRequests := pr.withText(strings.ReplaceAll(form, "@GUESS", wrong))
		for key, request := range pr.withText(strings.ReplaceAll(form, "@GUESS", right)) {
			for round := 1; ; round++ {
				ifRight := pr.outline(request, right)
				ifWrong := pr.outline(wrongRequests[key], wrong)
				if ifRight == ifWrong {
					break
				}
				if round == rounds {
					confirmed = append(confirmed, fmt.Sprintf("%v gives %s, and a wrong guess %s", request, ifRight, ifWrong))
					break
				}
			}
		}
	}
	return confirmed
}

// candidateRequests returns those of validRequests that fit p.
func candidateRequests(t *testing.T, p *procedure, fill *strings.Replacer) (requests []map[string]any) {
	fields := requestFields(p)
	for _, text := range validRequests {
		var request map[string]any
		if err := json.Unmarshal([]byte(fill.Replace(text)), &request); err != nil {
			t.Fatal(err)
		}
		if slices.ContainsFunc(slices.Collect(maps.Keys(request)), func(key string) bool { return fields[key] == nil }) {
			continue
		}
		if len(request) > 0 && slices.Contains(disruptive, p.name) {
			continue
		}
		if fields["dry_run"] != nil {
			request["dry_run"] = true
		}
		requests = append(requests, request)
	}
	return requests
}

// startCapture starts a capture of the sessions with the next hops, and returns its ID.
func (n *plantedNode) startCapture(t *testing.T) string {
	_, text := n.user(t, "admin")(procedureAt(string(api.ProcTranscriptStart)), map[string]any{"next_hop": "127.0.0.1", "life_seconds": 600})
	var started api.Transcript
	if err := json.Unmarshal([]byte(text), &started); err != nil || started.ID == "" {
		t.Fatalf("cannot start a capture: %s", text)
	}
	return started.ID
}

// generateProbes returns the requests that succeed for a viewer or operator, with or without a limit. It checks that
// each of them is denied exactly what the procedures declare.
func generateProbes(t *testing.T, n *plantedNode) (probes []probe) {
	captureID := n.startCapture(t)
	queued, completed := n.useSecrets(t)
	events := event.Encode(event.Entry{Groups: []event.Group{{ID: mail.MessageID(queued), Events: []event.Event{&event.Retried{}}}}})
	added, err := n.admin.Call(t.Context(), api.ProcCredentialAdd, api.CredentialAddRequest{Application: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	fill := strings.NewReplacer("@EVENTS", base64.StdEncoding.EncodeToString(events), "@CREDENTIAL", added.ID,
		"@QUEUED", queued, "@COMPLETED", completed, "@BROKEN", n.lab.broken, "@CAPTURE", captureID)
	for _, role := range []control.Role{control.RoleViewer, control.RoleOperator} {
		for _, limit := range [][]string{nil, {"shop"}} {
			who := fmt.Sprint(api.RoleName(string(role)), limit)
			user := n.user(t, string(role), limit...)
			for _, p := range procedures {
				name := p.name
				if !role.Includes(p.role) || (limit != nil && p.limitedHandler == nil) {
					if status, text := user(p, map[string]any{}); status != http.StatusForbidden {
						t.Errorf("%s may call %s: %d %s", who, name, status, text)
					}
					continue
				}
				var failures []string
				candidates := candidateRequests(t, p, fill)
				for _, request := range candidates {
					if status, text := user(p, request); status == http.StatusOK || slices.Contains(disruptive, name) {
						probes = append(probes, probe{who, user, p, request})
					} else {
						failures = append(failures, text)
					}
				}
				if len(failures) == len(candidates) && limit == nil {
					t.Errorf("no request to %s succeeds for %s; add one to validRequests: %s", name, who, failures)
				}
			}
		}
	}
	return probes
}

// lastOfEach returns the last probe for each user and procedure. It has a selection if the procedure takes one.
func lastOfEach(probes []probe) []probe {
	probes = slices.Clone(probes)
	slices.Reverse(probes)
	return slices.CompactFunc(probes, func(a, b probe) bool { return a.who == b.who && a.p == b.p })
}

// auditSearchesFirst returns the probes that search the audit log, which does not record them, followed by the others.
func auditSearchesFirst(probes []probe) []probe {
	var searches, others []probe
	for _, pr := range probes {
		if pr.p.name == string(api.ProcAuditList) {
			searches = append(searches, pr)
		} else {
			others = append(others, pr)
		}
	}
	return append(searches, others...)
}

// jsonEscape matches an escape sequence, whose letters and digits are not part of the next word.
var jsonEscape = regexp.MustCompile(`\\(u[0-9a-f]{4}|.)`)

// digestsIn returns the words of a response that could be a digest or an encoding of something.
func digestsIn(response string) []string {
	response = jsonEscape.ReplaceAllString(response, " ")
	words := strings.FieldsFunc(volatile.ReplaceAllString(response, ""), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
	return slices.DeleteFunc(words, func(word string) bool {
		return len(word) < 8 || !strings.ContainsFunc(word, unicode.IsDigit) || !strings.ContainsFunc(word, unicode.IsLetter)
	})
}

// No response to a viewer or operator contains a secret or tells whether a guess is right. Nor does it contain a value
// that a guess could be checked against offline: one that two clusters with the same secrets share, and that a cluster
// with other secrets lacks. The admin, who can do all three, is the control.
func TestNoProcedureRevealsSecrets(t *testing.T) {
	lab := newSecretLab(t)
	var digests [3]map[string]string
	var adminDigests [3]string
	for i, secret := range []string{firstSecret, secondSecret, firstSecret} {
		digests[i] = map[string]string{}
		t.Run(secret, func(t *testing.T) {
			n := lab.start(t, secret, "")
			probes := generateProbes(t, n)
			control := probe{"admin", n.user(t, "admin"), procedureAt(string(api.ProcQueueList)), map[string]any{}}
			if !strings.Contains(strings.Join(control.responses(), ""), secret) {
				t.Error("the extractions do not work even for an admin")
			}
			for _, pr := range probes {
				text := strings.Join(pr.responses(), "\n")
				if at := strings.Index(text, secret); at >= 0 {
					t.Errorf("%s reveals a secret to %s: %s", pr.p.name, pr.who, text[max(0, at-150):at+len(secret)])
				}
				for _, digest := range digestsIn(text) {
					digests[i][digest] = pr.p.name
				}
			}
			_, shown := control.user(procedureAt(string(api.ProcConfigurationShow)), map[string]any{})
			adminDigests[i] = fmt.Sprint(digestsIn(shown))
			if i == 2 {
				return
			}
			// Guesses come last, because the audit log repeats them. It is searched before it has any: of a group of
			// similar requests it keeps only the details of the first, and groups end by the clock.
			wrong := []string{secondSecret, firstSecret}[i]
			for _, pr := range auditSearchesFirst(lastOfEach(probes)) {
				for _, guess := range pr.confirmedGuesses(secret, wrong) {
					t.Errorf("%s confirms a guess by %s: %s", pr.p.name, pr.who, guess)
				}
			}
			if got := control.confirmedGuesses(secret, wrong); len(got) != 2 {
				t.Errorf("an admin can confirm %q, want both expressions", got)
			}
		})
	}
	if adminDigests[0] != adminDigests[2] || adminDigests[0] == adminDigests[1] {
		t.Errorf("the configuration's unkeyed digest does not follow from the secrets alone: %q", adminDigests)
	}
	for digest, name := range digests[0] {
		if digests[2][digest] != "" && digests[1][digest] == "" {
			t.Errorf("%s returns %s, which follows from the secrets", name, digest)
		}
	}
}

func TestEveryInlineSecretIsPlanted(t *testing.T) {
	var document any
	if err := yaml.Unmarshal([]byte(plantedConfiguration), &document); err != nil {
		t.Fatal(err)
	}
	var isPlanted func(value any, path []string) bool
	isPlanted = func(value any, path []string) bool {
		if len(path) == 0 || path[0] == "NAME" {
			return strings.Contains(fmt.Sprint(value), "@SECRET")
		}
		if list, ok := value.([]any); ok {
			return slices.ContainsFunc(list, func(entry any) bool { return isPlanted(entry, path) })
		}
		section, _ := value.(map[string]any)
		return isPlanted(section[strings.TrimSuffix(path[0], "[]")], path[1:])
	}
	for _, key := range config.Schema().Keys() {
		if key.Secret != "" && !isPlanted(document, strings.Split(key.Path, ".")) {
			t.Errorf("plantedConfiguration has no secret in %s", key.Path)
		}
	}
}

func TestRejectionLogOmitsAttachmentNamesUnderEncryption(t *testing.T) {
	lab := newSecretLab(t)
	keyFile := filepath.Join(t.TempDir(), "keys")
	if out, err := exec.Command(lab.binary, "encryption", "new-key", keyFile).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for name, encryption := range map[string]string{"plain": "", "encrypted": "encryption: {key_file: " + keyFile + "}\n"} {
		t.Run(name, func(t *testing.T) {
			n := lab.start(t, firstSecret, encryption)
			wait(t, func() bool {
				s, err := n.admin.Call(t.Context(), api.ProcClusterStatus, struct{}{})
				return encryption == "" || (err == nil && s.Encryption != nil && s.Encryption.Active != "")
			})
			if n.send("inline", "exe") == nil {
				t.Fatal("the attachment was accepted")
			}
			var stored string
			wait(t, func() bool {
				files, _ := filepath.Glob(filepath.Join(filepath.Dir(n.Config), "data", "refused", "*"))
				for _, file := range files {
					text, _ := os.ReadFile(file)
					stored += string(text)
				}
				return strings.Contains(stored, "programs")
			})
			if strings.Contains(stored, firstSecret) != (encryption == "") {
				t.Errorf("the rejection log has %q", stored)
			}
		})
	}
}

// The audit log must not record a dry run as a change, nor hide a team's bulk action from the team.
func TestAuditUnderstandsEveryRequest(t *testing.T) {
	for _, p := range procedures {
		request := reflect.New(p.request)
		if field := request.Elem().FieldByName("DryRun"); field.IsValid() {
			field.SetBool(true)
			if p.changesState(request.Interface()) {
				t.Errorf("the request of %s must embed api.Operation", p.name)
			}
		}
		if p.isChange && p.addOutcome == nil {
			t.Errorf("%s changes something, so it must be declared with recordedProcedure", p.name)
		}
		_, selects := request.Interface().(interface{ Expression() string })
		if _, bulk := bulkSelection(request.Interface()); selects && p.isChange && !bulk {
			t.Errorf("the request of %s must embed api.Target", p.name)
		}
	}
}
