package e2e

import (
	"bytes"
	"context"
	"encoding/csv"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// Each filter of "events" selects the same events in every format, and "app" is the application in every command.
func TestApplicationsAreSelectedAlikeEverywhere(t *testing.T) {
	t.Parallel()
	c, _ := startReportedCluster(t)
	n := c.Nodes[1]
	submitTo(t, n, "b@other.example", "Subject: other\r\n\r\nx", "ann@x.example")
	if testSubmit(n.SMTP, "a@shop.example", "no address", "") == nil {
		t.Fatal("an invalid recipient was accepted")
	}
	waitEmpty(t, c)
	var found api.Search
	decode(t, eventually(t, n, "search", "--app", "Shop", "subject:order", "--json"), &found)
	if len(found.Messages) == 0 {
		t.Fatal("search --app finds no mail of shop")
	}
	all := jsonRows(t, eventually(t, n, "events", "--format", "json"))
	for _, filter := range [][]string{
		{"--app", "Shop"}, {"--application", "client:127.0.0.1", "--recipient", "ann@x.example"}, {"--sender", "shop.example"},
		{"--id", string(found.Messages[0].ID)}, {"--refused", "--sender", "shop.example"},
	} {
		checkFilteredExport(t, n, filter, all)
	}
	deliveries := eventually(t, n, "events", "--deliveries", "--app", "shop", "--recipient", "ann@x.example", "--format", "csv")
	cells, err := csv.NewReader(strings.NewReader(deliveries)).ReadAll()
	if err != nil || len(cells) != 2 || cells[1][slices.Index(cells[0], "application")] != "shop" || strings.Contains(deliveries, "bob@") {
		t.Errorf("the deliveries of shop to ann are %s (%v), want one row with its application", deliveries, err)
	}
	for _, command := range [][]string{{"top", "--by", "app"}, {"search", "app:shop"}} {
		waitFor(t, command[0]+" to show the SMTP mail of shop", func(ctx context.Context) bool {
			out, err := n.Command(ctx, command...)
			return err == nil && bytes.Contains(out, []byte("shop"))
		})
	}
	eventually(t, n, "queue", "count", "--by", "app")
}

// checkFilteredExport compares the events that a filter selects in each format. all is the unfiltered export.
func checkFilteredExport(t *testing.T, n *harness.Node, filter []string, all []exportedRow) {
	t.Helper()
	events := func(flags ...string) string {
		return eventually(t, n, slices.Concat([]string{"events"}, filter, flags)...)
	}
	want := byEvent(jsonRows(t, events()))
	rows := jsonRows(t, events("--format", "json"))
	if len(rows) == 0 || len(rows) == len(all) || !maps.Equal(byEvent(rows), want) {
		t.Errorf("%v: JSON has %v, want %v, which are some of the %d events", filter, byEvent(rows), want, len(all))
	}
	for _, row := range rows {
		if !slices.ContainsFunc(all, func(r exportedRow) bool { return r.Number == row.Number && r.Event == row.Event }) {
			t.Errorf("%v: %+v has another number in the unfiltered export", filter, row)
		}
	}
	file := []byte(events("--format", "parquet"))
	if read, err := parquet.Read[exportedRow](bytes.NewReader(file), int64(len(file))); err != nil || !maps.Equal(byEvent(read), want) {
		t.Errorf("%v: Parquet has %v (%v), want %v", filter, byEvent(read), err, want)
	}
	if cells, err := csv.NewReader(strings.NewReader(events("--format", "csv"))).ReadAll(); err != nil || len(cells) != len(rows)+1 {
		t.Errorf("%v: CSV has %d rows (%v), want %d", filter, len(cells)-1, err, len(rows))
	}
}

// sumMetric adds up a series over all nodes.
func sumMetric(t *testing.T, c *harness.Cluster, series string) (sum int64) {
	t.Helper()
	for _, n := range c.Nodes {
		for line := range strings.Lines(metricsOf(t, n)) {
			if value, ok := strings.CutPrefix(strings.TrimSpace(line), series+" "); ok {
				count, _ := strconv.ParseInt(value, 10, 64)
				sum += count
			}
		}
	}
	return sum
}

func TestMetricsAndReportOfADeclaredApplication(t *testing.T) {
	t.Parallel()
	hop := &smtptest.NextHop{OnRcpt: smtptest.RejectPrefix("unknown@", "550 5.1.1 User unknown")}
	c := startCluster(t, harness.ClusterOptions{Nodes: 3, Smarthost: hop.Start(t), Edit: func(_ string, config []byte) []byte {
		return append(config, "\napplications: [{name: shop, clients: [127.0.0.1]}]\n"...)
	}})
	awaitNewestFormat(t, c)
	for _, n := range c.Nodes {
		submitTo(t, n, "a@shop.example", "Subject: order\r\n\r\nx", "ann@x.example", "unknown@x.example")
	}
	waitEmpty(t, c)
	for series, want := range map[string]int64{
		`quorumta_application_messages_total{application="shop"}`:                     3,
		`quorumta_application_recipients_total{application="shop"}`:                   6,
		`quorumta_application_outcomes_total{application="shop",outcome="delivered"}`: 3,
		`quorumta_application_outcomes_total{application="shop",outcome="failed"}`:    3,
	} {
		waitFor(t, series+" to add up", func(context.Context) bool { return sumMetric(t, c, series) == want })
	}
	if page := metricsOf(t, c.Nodes[0]); strings.Contains(page, `application="system:relay"`) {
		t.Error("the bounces have a label, although no entry declares them")
	}
	var report api.MonthlyReport
	decode(t, eventually(t, c.Nodes[2], "report", "--app", "shop", "--json"), &report)
	size := sumMetric(t, c, `quorumta_application_bytes_total{application="shop"}`)
	// A minute may end between the messages. If a month does, the report has fewer.
	if total := report.Total; total.Messages == 3 && (total.Bytes == nil || *total.Bytes != size || *total.Peak < 2) {
		t.Errorf("total = %+v, want %d bytes and a peak across the shards", total, size)
	}
}
