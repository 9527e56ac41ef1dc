package admin

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
)

func TestOnlyAdminsGetContentDigests(t *testing.T) {
	h := openWithRecords(t)
	handler := h.server.authorize(h.server.Handler(), nil)
	id := h.submitToTwo(t, "shop", false)
	now := h.queue.Now().Add(maxClockSkew / 2).UTC().Format(time.RFC3339Nano)
	admin := api.Permissions{Role: api.StoredRole("admin")}
	digest := regexp.MustCompile(`"digest":"([^"]*)"`)
	for _, request := range []string{
		fmt.Sprintf(`QueueShow {"id":%q}`, id),
		fmt.Sprintf(`QueueShow {"id":%q,"at":%q}`, id, now),
		string(api.ProcEvents) + ` {}`,
		string(api.ProcEvents) + ` {"sender":"from@x.example"}`,
		string(api.ProcEventPage) + ` {"wait_seconds":30}`, // the newest event is not on the first page
	} {
		method, fields, _ := strings.Cut(request, " ")
		wait(t, func() bool { return digest.MatchString(respond(t, handler, admin, method, fields)) })
		for _, p := range []api.Permissions{admin, {Role: api.StoredRole("operator")}, {View: []string{"shop"}}} {
			text := respond(t, handler, p, method, fields)
			if found := digest.FindStringSubmatch(text); found == nil || (found[1] != "") != (p.Role == admin.Role) {
				t.Errorf("%s with %+v = %s", request, p, text)
			}
		}
	}
}
