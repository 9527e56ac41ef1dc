package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/sitestate"
	"quorumta/internal/netutil"
	"quorumta/mail"
)

const (
	// maxPrintedHops limits the next hops in the status, since a table can name one for each domain.
	maxPrintedHops = 30
	// sitesTimeout is how long the status waits for the next hops.
	sitesTimeout = 5 * time.Second
)

// listSites returns the destinations, or nil if the node does not report them. The rest of the status matters most when
// that happens.
func listSites(ctx context.Context, client *api.Client) *api.Sites {
	ctx, cancel := context.WithTimeout(ctx, sitesTimeout)
	defer cancel()
	sites, err := client.Call(ctx, api.ProcSiteList, api.SitesRequest{})
	if err != nil {
		return nil
	}
	return sites
}

// printNextHops prints the configured next hops with their states and waiting mail. sites may be nil.
func printNextHops(w io.Writer, status *api.Status, sites *api.Sites) {
	if sites == nil {
		fmt.Fprintln(w, "\nnext hops: unknown, because this node has not reported them")
		return
	}
	waiting := sites.Waiting
	if status.Waiting != nil && status.Waiting.Omitted == 0 { // the lines below the verdict use that count
		waiting = status.Waiting
	}
	hops := sitestate.NextHops(sites.NextHops, sites.Cluster, waiting)
	if len(hops) == 0 {
		return
	}
	fmt.Fprintln(w, "\nNEXT HOP\tROUTERS\tSTATE\tMAIL")
	for i, h := range hops {
		if i == maxPrintedHops {
			fmt.Fprintf(w, "and %d more; quorumta site list shows those in use\n", len(hops)-i)
			break
		}
		routers := cmp.Or(strings.Join(h.Routers, ", "), "-")
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", mail.Printable(netutil.NextHopLabel(h.Site.Key)), mail.Printable(routers), sitestate.Of(&h.Site), h.Waiting)
	}
	if note := waiting.AgeNote(time.Now()); note != "" && status.Waiting == nil {
		fmt.Fprintln(w, note)
	}
}
