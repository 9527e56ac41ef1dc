package admin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/formatversion"
)

// Everybody ends their own pause, and another person's only by name. A team cannot end a suspension, and stops nothing else.
func TestPausesAreIndependent(t *testing.T) {
	h := openWithRecords(t)
	wait(t, h.queue.EntriesLoaded)
	team := h.server.ClientFor("lena", api.Permissions{Operate: []string{"shop"}, View: []string{"rival"}})
	colleague := h.server.ClientFor("max", api.Permissions{Operate: []string{"shop"}})
	token := h.server.ClientFor("token lena", api.Permissions{Operate: []string{"shop"}})
	root := h.server.ClientFor("root", api.Permissions{Role: "operate"})
	ann := h.server.ClientFor("ann", api.Permissions{Role: "operate"})
	wait(t, func() bool { return h.server.node.Map().FormatVersion >= formatversion.PersonalPauses })
	wait(t, func() bool {
		return errOf(team.Call(t.Context(), api.ProcApplicationList, api.ApplicationsRequest{Name: "shop"})) == nil
	})
	stop := api.SuspendRequest{Subject: "application", Name: "shop"}
	briefly := api.SuspendRequest{Subject: "application", Name: "shop", Until: &api.Time{Time: time.Now().Add(time.Hour)}}
	resume := func(owner string) api.SuspendRequest {
		return api.SuspendRequest{Subject: "application", Name: "shop", Resume: true, Owner: owner}
	}
	for i, step := range []struct {
		client  *api.Client
		request api.SuspendRequest
		// output is part of the error or the warnings, and want lists the pauses afterward.
		output, want string
	}{
		{team, api.SuspendRequest{Subject: "application", Name: "rival"}, "permission denied", ""},
		{team, api.SuspendRequest{Subject: "login", Name: "shop"}, "permission denied", ""},
		{team, briefly, "", "paused by lena for a time"},
		{token, resume(""), "", ""},
		{root, stop, "", "suspended by root"},
		{team, resume(""), "permission denied", "suspended by root"},
		{team, resume("root"), "permission denied", "suspended by root"},
		{ann, briefly, "remains suspended by root", "suspended by ann for a time; suspended by root"},
		{ann, resume(""), "remains suspended by root", "suspended by root"},
		{team, stop, "remains suspended by root", "paused by lena; suspended by root"},
		{root, resume(""), "remains paused by lena", "paused by lena"},
		{root, resume(""), `--by "lena"`, "paused by lena"},
		{colleague, briefly, "remains paused by lena", "paused by lena; paused by max for a time"},
		{team, resume(""), "remains paused by max", "paused by max for a time"},
		{team, resume("max"), "", ""},
		{colleague, stop, "", "paused by max"},
		{root, resume("Max"), "", ""},
	} {
		result, err := step.client.Change(t.Context(), api.ProcSiteSuspend, step.request)
		if output := fmt.Sprint(result.Warnings, err); !strings.Contains(output, step.output) || (step.output == "" && err != nil) {
			t.Fatalf("step %d: Suspend(%+v) = %s, want %q", i, step.request, output, step.output)
		}
		list, err := team.Call(t.Context(), api.ProcApplicationList, api.ApplicationsRequest{})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, a := range list.Applications {
			for _, s := range a.Suspensions {
				text := s.State() + " by " + s.Owner
				if s.Until != nil {
					text += " for a time"
				}
				got = append(got, text)
			}
		}
		slices.Sort(got)
		if strings.Join(got, "; ") != step.want {
			t.Fatalf("step %d: the applications are %q, want %q", i, got, step.want)
		}
	}
	for query, action := range map[string]string{"lena paused": "app pause", "lena resumed": "app resume", "ann suspended": "site suspend"} {
		wait(t, func() bool {
			audit, err := team.Call(t.Context(), api.ProcAuditList, api.AuditRequest{Query: query, Classes: []string{"admin"}})
			return err == nil && slices.ContainsFunc(audit.Records, func(r api.AuditRecord) bool { return r.Action == action })
		})
	}
}

func TestPersonOf(t *testing.T) {
	for actor, want := range map[string]string{
		"lena": "lena", "Lena (root)": "lena", "token lena": "lena", "root (certificate lena)": "lena", "x (token max) (token lena)": "lena",
	} {
		if got := personOf(actor); got != want {
			t.Errorf("personOf(%q) = %q, want %q", actor, got, want)
		}
	}
}

func TestApplicationFigures(t *testing.T) {
	h := openWithRecords(t)
	h.addMail(t, "shop")
	h.addMail(t, "rival")
	list, err := h.client.Call(t.Context(), api.ProcApplicationList, api.ApplicationsRequest{Name: "Shop"})
	if err != nil {
		t.Fatal(err)
	}
	a := list.Applications[0]
	if len(list.Unknown) > 0 || !a.Declared || a.Volume.Messages != 5 || a.Queue.Total != 3 || len(a.Failures) == 0 || a.Failures[0].Owner != "shop" {
		t.Errorf("Applications(shop) = %+v with %+v, %+v and %q, want 5 messages, of which 3 are queued, and its failure", a, a.Volume, a.ApplicationDetails, list.Unknown)
	}
	if _, err := h.client.Call(t.Context(), api.ProcApplicationList, api.ApplicationsRequest{Name: "shpo"}); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("Applications(a misspelled name) = %v, want not found", err)
	}
}

// The statistics lose their latest counts if all nodes crash. The replicated totals correct and mark the volume.
func TestVolumeThatTheStatisticsHaveLostIsMarked(t *testing.T) {
	h := openWithRecords(t)
	h.addMail(t, "shop")
	empty := newCollector(t, h.queue)
	h.records.Go(func() { _ = empty.Run(t.Context()) }) // it always returns nil
	restarted := *h.server.applications
	restarted.stats = empty
	for _, name := range []string{"shop", ""} {
		facts := restarted.readApplicationFacts(t.Context(), name)
		if a := h.server.applications.applicationStatus("shop", facts, nil); a.Volume.Messages != 5 || !a.Partial {
			t.Errorf("query %q: volume of shop = %+v, partial: %t, want at least 5 messages", name, a.Volume, a.Partial)
		}
		if a := h.server.applications.applicationStatus("rival", facts, nil); a.Volume.Messages != 0 || a.Partial {
			t.Errorf("query %q: volume of rival = %+v, partial: %t, want exactly 0 messages", name, a.Volume, a.Partial)
		}
	}
}

// Figures that cannot be read are null and explained, instead of 0.
func TestUnreadableApplicationFiguresAreUnknown(t *testing.T) {
	h := open(t) // without statistics
	h.server.applications.applications = fakeApplications{keysUnknown: true}
	list, err := h.client.Call(t.Context(), api.ProcApplicationList, api.ApplicationsRequest{Name: "shop"})
	if err != nil {
		t.Fatal(err)
	}
	if a := list.Applications[0]; a.Volume != nil || a.Keys != nil || len(list.Unknown) < 2 {
		t.Errorf("Applications(shop) = %+v and %q, want an unknown volume and unknown keys", a, list.Unknown)
	}
}
