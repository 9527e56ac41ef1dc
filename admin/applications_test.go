package admin

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/stats"
)

// enableApplications gives the server suspensions, and the declared applications shop and rival.
func (h *testNode) enableApplications() {
	h.server.SetSites(Sites{
		Key: func(subject, name string) (string, bool) { return "suspend/" + subject + "/" + name, true },
		Parse: func(key string) (string, string, bool) {
			return strings.Cut(strings.Replace(strings.TrimPrefix(key, "suspend/"), "paused-", "", 1), "/")
		},
		SuspensionPrefix: "suspend/", PausePrefix: "suspend/paused-application/",
	})
	h.server.SetApplications(Applications{
		Configured: func() map[string]bool { return map[string]bool{"shop": true, "rival": true} },
		Keys:       func(context.Context) (map[string]int, bool) { return map[string]int{"rival": 1}, true },
		Describe: func(name string) api.Application {
			return api.Application{Name: name, Webhooks: []api.ApplicationWebhook{}}
		},
		Quotas: func(context.Context, string) []api.Quota { return nil },
	})
}

// A team ends its own pause. It can neither end nor shorten an administrator's suspension, and stops nothing else.
func TestTeamEndsOnlyItsOwnPause(t *testing.T) {
	h := openWithRecords(t)
	h.enableApplications()
	wait(t, h.queue.EntriesLoaded)
	team := h.server.ClientFor("lena", api.Permissions{Operate: []string{"shop"}, View: []string{"rival"}})
	wait(t, func() bool { return errOf(team.Applications(t.Context(), "shop")) == nil })
	pause := api.SuspendRequest{Subject: "application", Name: "shop", By: "lena", Until: &api.Time{Time: time.Now().Add(time.Hour)}}
	suspend := api.SuspendRequest{Subject: "application", Name: "shop", By: "root"}
	resume := api.SuspendRequest{Subject: "application", Name: "shop", By: "lena", Resume: true}
	for i, step := range []struct {
		client  *api.Client
		request api.SuspendRequest
		denied  bool
		want    string
	}{
		{team, api.SuspendRequest{Subject: "application", Name: "rival"}, true, ""},
		{team, api.SuspendRequest{Subject: "login", Name: "shop"}, true, ""},
		{team, pause, false, "paused for a time;"},
		{team, resume, false, ""},
		{h.client, suspend, false, "suspended;"},
		{team, resume, true, "suspended;"},
		{team, pause, false, "suspended;paused for a time;"},
		{team, resume, false, "suspended;"},
		{team, pause, false, "suspended;paused for a time;"},
		{h.client, resume, false, ""},
	} {
		_, err := step.client.Suspend(t.Context(), step.request)
		if (err != nil) != step.denied || (err != nil && !strings.Contains(err.Error(), "permission denied")) {
			t.Fatalf("step %d: Suspend(%+v) = %v, want denied: %t", i, step.request, err, step.denied)
		}
		list, err := team.Applications(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, a := range list.Applications {
			for _, s := range a.Suspensions {
				got += s.State()
				if s.Until != nil {
					got += " for a time"
				}
				got += ";"
			}
		}
		if got != step.want {
			t.Fatalf("step %d: the applications are %q, want %q", i, got, step.want)
		}
	}
	wait(t, func() bool {
		audit, err := team.Audit(t.Context(), api.AuditRequest{Query: "resume", Classes: []string{"admin"}})
		return err == nil && len(audit.Records) > 0
	})
}

func TestApplicationFigures(t *testing.T) {
	h := openWithRecords(t)
	h.enableApplications()
	h.addMail(t, "shop")
	h.addMail(t, "rival")
	list, err := h.client.Applications(t.Context(), "Shop")
	if err != nil {
		t.Fatal(err)
	}
	a := list.Applications[0]
	if len(list.Unknown) > 0 || !a.Declared || a.Volume.Messages != 5 || a.Queue.Total != 3 || len(a.Failures) == 0 || a.Failures[0].Owner != "shop" {
		t.Errorf("Applications(shop) = %+v with %+v, %+v and %q, want 5 messages, of which 3 are queued, and its failure", a, a.Volume, a.ApplicationDetails, list.Unknown)
	}
	if _, err := h.client.Applications(t.Context(), "shpo"); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("Applications(a misspelled name) = %v, want not found", err)
	}
}

// The statistics lose their latest counts if all nodes crash. The replicated totals correct and mark the volume.
func TestVolumeThatTheStatisticsHaveLostIsMarked(t *testing.T) {
	h := openWithRecords(t)
	h.enableApplications()
	h.addMail(t, "shop")
	empty := stats.New(stats.Options{Dir: t.TempDir(), Shards: h.queue.HostedShards, View: h.queue.View, Peers: func() []string { return nil }, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
	h.records.Go(func() { _ = empty.Run(t.Context()) }) // it always returns nil
	restarted := &Server{queue: h.server.queue, node: h.server.node, ui: uiHooks{applications: h.server.ui.applications}, sites: h.server.sites, records: Records{Stats: empty}}
	for _, name := range []string{"shop", ""} {
		facts := restarted.readApplicationFacts(t.Context(), name)
		if a := h.server.applicationStatus("shop", facts, nil); a.Volume.Messages != 5 || !a.Partial {
			t.Errorf("query %q: volume of shop = %+v, partial: %t, want at least 5 messages", name, a.Volume, a.Partial)
		}
		if a := h.server.applicationStatus("rival", facts, nil); a.Volume.Messages != 0 || a.Partial {
			t.Errorf("query %q: volume of rival = %+v, partial: %t, want exactly 0 messages", name, a.Volume, a.Partial)
		}
	}
}

// Figures that cannot be read are null and explained, instead of 0.
func TestUnreadableApplicationFiguresAreUnknown(t *testing.T) {
	h := open(t) // without statistics
	h.enableApplications()
	h.server.ui.applications.Keys = func(context.Context) (map[string]int, bool) { return nil, false }
	list, err := h.client.Applications(t.Context(), "shop")
	if err != nil {
		t.Fatal(err)
	}
	if a := list.Applications[0]; a.Volume != nil || a.Keys != nil || len(list.Unknown) < 2 {
		t.Errorf("Applications(shop) = %+v and %q, want an unknown volume and unknown keys", a, list.Unknown)
	}
}
