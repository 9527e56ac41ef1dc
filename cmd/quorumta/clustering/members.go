package clustering

import (
	"context"
	"fmt"
	"text/tabwriter"
	"time"

	"quorumta/cmd/quorumta/console"
	"quorumta/internal/admin/api"
	"quorumta/internal/config/value"
)

type tokenCmd struct {
	console.Target
	For  string `help:"How long it is good for: 90s, 15m, 4h, 7d." default:"24h"`
	Role string `help:"look, operate or administer: a token for the admin port, and none to join." enum:"look,operate,administer," default:""`
	Name string `help:"With --role: whose token it is, for the record."`
	Dir  string `help:"With --role: folder to write, for --credentials."`
}

// Run draws a token and prints it.
func (c *tokenCmd) Run(ctx context.Context, s console.Streams) error {
	life, err := value.ParseDuration(c.For)
	if err != nil {
		return console.UsageError{Text: "--for " + c.For + ": " + err.Error()}
	}
	if life < time.Second {
		return console.UsageError{Text: "--for " + c.For + ": a token is good for a second at least"}
	}
	if c.Role != "" || c.Name != "" || c.Dir != "" {
		return c.access(ctx, s, life)
	}
	draw := func(client *api.Client, ctx context.Context) (*api.Token, error) { return client.Token(ctx, life) }
	return console.Query(ctx, &c.Target, s, draw, func(t *api.Token) error {
		fmt.Fprintf(s.Err, "good once, until %s; on the new machine: quorumta init --join HOST:PORT --token TOKEN --dir DIR\n", t.Expires.Format(time.RFC3339))
		_, err := fmt.Fprintln(s.Out, t.Token)
		return err
	})
}

// access draws a token for the admin port, and prints it or writes it into a folder.
func (c *tokenCmd) access(ctx context.Context, s console.Streams, life time.Duration) error {
	if c.Role == "" || c.Name == "" {
		return console.UsageError{Text: "--role and --name go together: what the token lets its owner do, and who that is"}
	}
	if c.Dir != "" {
		if _, _, err := newKey(c.Dir); err != nil {
			return err
		}
	}
	draw := func(client *api.Client, ctx context.Context) (*api.Access, error) {
		a, err := client.Grant(ctx, api.AccessRequest{Name: c.Name, Role: c.Role, LifeSeconds: api.Life(life), By: console.Whoami()})
		if err != nil || c.Dir == "" {
			return a, err
		}
		return a, write(c.Dir, a, nil)
	}
	return console.Query(ctx, &c.Target, s, draw, func(a *api.Access) error {
		if c.Dir != "" {
			_, err := fmt.Fprintf(s.Out, "%s may %s until %s: quorumta … --admin HOST:PORT --credentials %s\n", a.Name, a.Role, a.Expires.Format(time.RFC3339), c.Dir)
			return err
		}
		fmt.Fprintf(s.Err, "%s may %s until %s, with the header Authorization: Bearer TOKEN\n", a.Name, a.Role, a.Expires.Format(time.RFC3339))
		_, err := fmt.Fprintln(s.Out, a.Token)
		return err
	})
}

type removeCmd struct {
	console.Target
	Node  string        `arg:"" help:"Name of the node."`
	Force bool          `help:"Even where no majority of the others is alive."`
	Wait  time.Duration `help:"How long to wait for the node to have left; 0 returns at once." default:"10m"`
}

// maxSilence is how long "cluster remove" keeps polling a node that does not respond.
const maxSilence = 10 * time.Second

// Run has the node leave and waits until the cluster has forgotten it.
func (c *removeCmd) Run(ctx context.Context, s console.Streams) error {
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.Remove(ctx, c.Node, c.Force); err != nil {
		return err
	}
	if c.Wait == 0 {
		return c.print(s, false)
	}
	if !c.JSON {
		fmt.Fprintln(s.Out, c.Node, "is leaving")
	}
	waiting, cancel := context.WithTimeout(ctx, c.Wait)
	defer cancel()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for answered := time.Now(); ; {
		status, err := client.Status(waiting)
		switch {
		case err == nil && !member(status, c.Node):
			return c.print(s, true)
		case err == nil:
			answered = time.Now()
		case time.Since(answered) > maxSilence:
			cancel()
		}
		select {
		case <-tick.C:
		case <-waiting.Done():
			if err != nil && status == nil {
				return fmt.Errorf("%s is leaving, and the node that was asked does not answer any more; ask another one: quorumta cluster status: %w", c.Node, err)
			}
			return fmt.Errorf("%s has not left after %v; it goes on: quorumta cluster status shows which replicas it still has", c.Node, c.Wait)
		}
	}
}

// removed is what "cluster remove --json" prints.
type removed struct {
	Node string `json:"node"`
	// Gone: the cluster has forgotten it.
	Gone bool `json:"gone"`
}

func (c *removeCmd) print(s console.Streams, gone bool) error {
	if c.JSON {
		return console.PrintJSON(s.Out, removed{c.Node, gone})
	}
	word := "is leaving"
	if gone {
		word = "has left"
		fmt.Fprintf(s.Err, "if it had the CA's key (cluster.tls.ca_key) and its disk is not destroyed: quorumta cluster certificate exchange\n")
	}
	_, err := fmt.Fprintln(s.Out, c.Node, word)
	return err
}

func member(status *api.Status, name string) bool {
	for _, n := range status.Nodes {
		if n.Name == name {
			return true
		}
	}
	return false
}

type shardsCmd struct {
	target
	Count int `arg:"" help:"How many; 0 means one per member."`
}

// Run sets the number of shards.
func (c *shardsCmd) Run(ctx context.Context, s console.Streams) error {
	if c.Count < 0 || c.Count > 4095 {
		return console.UsageError{Text: fmt.Sprintf("%d shards: 0 to 4095 are possible", c.Count)}
	}
	return c.do(ctx, s, api.Done{Count: c.Count}, "new shards open, or surplus ones retire and go when they are empty: quorumta cluster status",
		func(client *api.Client, ctx context.Context) error { return client.SetShards(ctx, c.Count) })
}

type upgradeCmd struct {
	Status upgradeStatusCmd `cmd:"" help:"The members' programs, and what they can write."`
	Finish upgradeFinishCmd `cmd:"" help:"Let events be written that only the new program knows: no way back from then on."`
}

type upgradeStatusCmd struct {
	console.Target
}

// Run prints the members' programs.
func (c *upgradeStatusCmd) Run(ctx context.Context, s console.Streams) error {
	return console.Query(ctx, &c.Target, s, (*api.Client).Upgrade, func(u *api.Upgrade) error { return tellUpgrade(s, u) })
}

func tellUpgrade(s console.Streams, u *api.Upgrade) error {
	w := tabwriter.NewWriter(s.Out, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, "NODE\tVERSION\tLEVEL")
	for _, r := range u.Members {
		fmt.Fprintf(w, "%s\t%s\t%d\n", r.Node, r.Version, r.Level)
	}
	fmt.Fprintf(w, "\nwritten now: level %d; all members know level %d\n", u.Level, u.Ready)
	switch {
	case u.Ready < u.Newest:
		fmt.Fprintf(w, "some members know level %d: upgrade the others, then quorumta cluster upgrade finish\n", u.Newest)
	case u.Level < u.Ready:
		fmt.Fprintln(w, "ready for quorumta cluster upgrade finish; until then every member can go back to the old program")
	default:
		fmt.Fprintln(w, "nothing to finish")
	}
	return w.Flush()
}

type upgradeFinishCmd struct {
	console.Target
}

// Run finishes the upgrade.
func (c *upgradeFinishCmd) Run(ctx context.Context, s console.Streams) error {
	return console.Query(ctx, &c.Target, s, (*api.Client).FinishUpgrade, func(u *api.Upgrade) error {
		_, err := fmt.Fprintf(s.Out, "level %d is written from now on\n", u.Level)
		if err == nil && u.Ready < u.Newest {
			fmt.Fprintf(s.Err, "some members know level %d, others do not: upgrade those and finish again\n", u.Newest)
		}
		return err
	})
}

type skipCmd struct {
	target
	Shard uint16 `arg:"" help:"Number of the shard."`
	Index uint64 `arg:"" help:"Index of the entry, as the log of the stopped replica names it."`
	Force bool   `help:"Even if no replica that answers has stopped at this entry. What an entry says that could be folded is lost then."`
}

// Run leaves the entry out.
func (c *skipCmd) Run(ctx context.Context, s console.Streams) error {
	done := fmt.Sprintf("entry %d of shard %d is left out; what it was about is held: quorumta queue list --state held", c.Index, c.Shard)
	return c.do(ctx, s, api.Done{}, done, func(client *api.Client, ctx context.Context) error {
		return client.Skip(ctx, c.Shard, c.Index, c.Force)
	})
}
