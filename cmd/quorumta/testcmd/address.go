package testcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net/netip"
	"slices"
	"strings"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/delivery/explain"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/retry"
	"quorumta/delivery/route"
	"quorumta/dns"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/node"
	"quorumta/policy"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/simulation"
)

// The exit statuses of "test address". They follow Exim's -bt.
const (
	exitDeferred cli.Exit = 1
	exitBounced  cli.Exit = 2
)

// messageFlags holds the flags that describe the simulated client and message to policy expressions.
type messageFlags struct {
	Sender   string `help:"Envelope sender. Default: the null sender (<>)." placeholder:"ADDRESS"`
	Client   string `help:"IP address of the client." placeholder:"IP"`
	Login    string `help:"User name that the client has authenticated as."`
	Helo     string `help:"HELO or EHLO name of the client."`
	Listener string `help:"Name of the listener that receives the message."`
	Size     int64  `help:"Message size in bytes."`
	// Header holds complete header fields.
	Header []string `help:"Message header in the form 'Name: value'. Can be repeated." placeholder:"FIELD" sep:"none"`
}

// policyInput builds the policy variables from the flags, for the recipient to. Pass the null address if there is no
// recipient.
func (m *messageFlags) policyInput(to mail.Address) (*policy.Input, error) {
	f := &policy.Input{Login: m.Login, Helo: m.Helo, Listener: m.Listener, Size: m.Size, Recipients: 1, Rcpt: to}
	var text strings.Builder
	for _, field := range m.Header {
		name, _, ok := strings.Cut(field, ":")
		if !ok || !header.IsName(name) {
			return nil, cli.UsageError{Text: "--header " + field + ": expected a header in the form 'Name: value'"}
		}
		text.WriteString(field + "\r\n")
	}
	f.Header = func() (map[string]string, error) { return header.ValuesByName([]byte(text.String())), nil }
	var err error
	if m.Client != "" {
		f.ClientIP, err = netip.ParseAddr(m.Client)
		if err != nil {
			return nil, cli.UsageError{Text: "--client " + m.Client + ": not a valid IP address"}
		}
	}
	f.Sender, err = mail.ParseAddress(m.Sender)
	if err != nil {
		return nil, cli.UsageError{Text: fmt.Sprintf("--sender %s: %v", m.Sender, err)}
	}
	return f, nil
}

// addressCmd implements "quorumta test address", the equivalent of Exim's -bt.
type addressCmd struct {
	Address string `arg:"" help:"Recipient address."`
	messageFlags
	Config string `help:"Configuration file to test." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Node   string `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting, or else the first node listed."`
	JSON   bool   `help:"Print the output as JSON." name:"json"`
}

// routeResult is the routing result for one address. It is also the JSON output.
type routeResult struct {
	Address string `json:"address"`
	// Rewrites lists the changes to the envelope before routing. Rewritten is the recipient that was routed in the
	// place of Address, if they differ. Only the top-level result has these fields.
	Rewrites  []envelopeRewrite `json:"rewrites,omitempty"`
	Rewritten string            `json:"rewritten,omitempty"`
	// Policy is what policy does with the mail. Only the top-level result has it, and only if a client is described.
	Policy *policyResult `json:"policy,omitempty"`
	// Item is "|command" or "/file" if the alias target is a pipe or a file.
	Item string `json:"item,omitempty"`
	// Trace holds the routers' decisions and the settings of the destination. Its Result is "duplicate" for an
	// address that appears elsewhere in the tree.
	explain.Trace
	// Delivery describes how the message would be sent and retried.
	Delivery *deliveryPreview `json:"out,omitempty"`
	// ErrorsTo is the address that receives bounces, or nil if they go to the sender.
	ErrorsTo      *string  `json:"errors_to,omitempty"`
	HeadersAdd    []string `json:"headers_add,omitempty"`
	HeadersRemove []string `json:"headers_remove,omitempty"`
	Data          string   `json:"address_data,omitempty"`
	// Children holds the results for the addresses that this one expands to.
	Children []*routeResult `json:"into,omitempty"`
}

// Run rewrites and routes the address, and prints the result. Its exit status shows whether the mail would be
// delivered, deferred or bounced.
func (c *addressCmd) Run(ctx context.Context, s cli.Streams) error {
	to, err := mail.ParseAddress(c.Address)
	if err != nil || to.IsNull() {
		return cli.UsageError{Text: fmt.Sprintf("%s is not a valid email address; use the form user@domain", c.Address)}
	}
	f, cleanup, err := node.LoadForSimulation(c.Config, c.Node)
	defer cleanup()
	if err != nil {
		return err
	}
	for _, u := range f.UncheckedValues() {
		if section, _, _ := strings.Cut(strings.ReplaceAll(u.Key, "[", "."), "."); slices.Contains([]string{"nets", "lists", "lookups", "routers"}, section) {
			fmt.Fprintf(s.Err, "the real route may differ, because %s is not available: %s\n", u.Key, u.Description)
		}
	}
	if to == (mail.Address{Local: "postmaster"}) {
		to = mail.Address(f.Postmaster) // RFC 5321, section 4.5.1
	}
	input, err := c.submittedInput(to)
	if err != nil {
		return err
	}
	t, err := newSimulator(f, s.Err)
	if err != nil {
		return err
	}
	defer t.resolver.Close()
	m := &simulation.Mail{
		Client: input.ClientIP, Helo: c.Helo, Login: c.Login, Listener: c.Listener,
		Sender: input.Sender.String(), To: []string{c.Address}, Header: c.Header, SizeBytes: c.Size,
	}
	a, err := t.routeMail(ctx, f, m, input)
	if err != nil {
		return err
	}
	if c.JSON {
		return cmp.Or(cli.PrintJSON(s.Out, a), a.exitStatus())
	}
	if err := printTree(s.Out, a, ""); err != nil {
		return err
	}
	fmt.Fprintln(s.Err, "this result ignores active reroutes and suspensions, which only the running nodes know")
	return a.exitStatus()
}

// submittedInput is like policyInput. If a client is described, the sender may lack a domain, which its session may add.
func (c *addressCmd) submittedInput(to mail.Address) (*policy.Input, error) {
	sender, err := config.ParseSubmittedAddress(c.Sender)
	if err != nil || c.Client+c.Login == "" {
		return c.policyInput(to)
	}
	flags := c.messageFlags
	flags.Sender = ""
	input, err := flags.policyInput(to)
	if err != nil {
		return nil, err
	}
	input.Sender = sender
	return input, nil
}

// exitStatus returns exitBounced if any address in the tree would bounce, otherwise exitDeferred if any would
// be deferred, and otherwise nil.
func (a *routeResult) exitStatus() error {
	worst := cli.Exit(0)
	a.walk(func(a *routeResult) {
		switch {
		case a.Result == "fail":
			worst = exitBounced
		case a.Result == "defer" && worst == 0:
			worst = exitDeferred
		}
	})
	if worst == 0 {
		return nil
	}
	return worst
}

// walk calls f for a and all its descendants, parents first.
func (a *routeResult) walk(f func(*routeResult)) {
	f(a)
	for _, child := range a.Children {
		child.walk(f)
	}
}

// simulator runs the routers of a configuration without a node.
type simulator struct {
	table    *route.Table
	resolver *dns.Resolver
	tracer   explain.Tracer
	retries  *retry.Rules
	// If the rules for outbound mail cannot be loaded, outgoing is nil and outgoingErr holds the reason.
	outgoing    *outgoing.Rules
	outgoingErr error
	// isUntrusted reports whether the simulated client is not one of ours.
	isUntrusted func(*policy.Input) bool
	// noSecrets is set if the user may not read the node's secrets, so that outgoingErr says nothing about the node.
	noSecrets bool
	// originalSender is the sender before the session has rewritten it, and utf8 is set if the envelope needs SMTPUTF8.
	originalSender mail.Address
	utf8           bool
}

// newSimulator builds the resolver, lookup tables and routers of f. The caller must close the resolver.
func newSimulator(f *config.File, warnings io.Writer) (*simulator, error) {
	resolver, err := compile.OpenResolver(f)
	if err != nil {
		return nil, err
	}
	t := &simulator{resolver: resolver}
	log := slog.New(slog.NewTextHandler(warnings, nil))
	opened, err := compile.OpenTables(f)
	if err != nil {
		return nil, err
	}
	t.table, err = compile.Routers(f, route.Options{Resolver: t.resolver, MemberAt: newLoopGuard(f).MemberAt}, opened.Tables, log)
	if err != nil {
		return nil, err
	}
	return t, t.setUpTracer(f, log)
}

// route routes the recipients of m and the addresses that they expand to.
func (s *simulator) route(ctx context.Context, m *simulation.Message) ([]*routeResult, error) {
	traces := map[*simulation.Route]explain.Trace{}
	routes, err := m.Route(ctx, func(r *simulation.Route) (d route.Decision) {
		traces[r], d = s.tracer.Trace(ctx, r.Request, &m.Accepted.Envelope)
		return d
	})
	return s.describeRoutes(ctx, routes, traces), err
}

// describeRoutes returns the results for routes and their expansions.
func (s *simulator) describeRoutes(ctx context.Context, routes []*simulation.Route, traces map[*simulation.Route]explain.Trace) (results []*routeResult) {
	for _, r := range routes {
		q := r.Request
		a := &routeResult{Address: q.Input.Rcpt.String(), Item: q.Item, Trace: traces[r], Children: s.describeRoutes(ctx, r.Children, traces)}
		switch {
		case r.Duplicate:
			a.Trace = explain.Trace{Steps: []route.Step{}, Result: "duplicate"}
		case a.Result == "deliver":
			a.addHandling(r.Handling)
			a.Delivery = s.previewDelivery(ctx, q, r.Handling, r.Decision.Target.Transport, len(a.Hosts) == 0)
			a.addFailure(cmp.Or(a.Delivery.failure, s.checkCredentials(r.Decision, q.Input)))
		}
		results = append(results, a)
	}
	return results
}

// addFailure changes the result to what a node does if delivery fails with err, unless that is nil or means only
// that the user may not read a file.
func (a *routeResult) addFailure(err error) {
	if err == nil || errors.Is(err, fs.ErrPermission) {
		return
	}
	a.Result = "defer"
	a.Reply = "451 4.3.5 " + err.Error()
	if r, ok := errors.AsType[*outgoing.PrepareError](err); ok {
		a.Reply = r.Reply.String()
		if r.Reply.Permanent() {
			a.Result = "fail"
		}
	}
}

// addHandling records the bounce address, header changes and address data that the routers set.
func (a *routeResult) addHandling(handling mail.Handling) {
	if handling.ErrorsTo != nil {
		to := handling.ErrorsTo.String()
		a.ErrorsTo = &to
	}
	a.HeadersAdd = handling.Add
	a.HeadersRemove = handling.Remove
	a.Data = handling.Data
}

// printTree prints a routing result and its expansions as an indented tree.
func printTree(w io.Writer, a *routeResult, indent string) error {
	var b strings.Builder
	name := a.Address
	if a.Item != "" {
		name += " = " + a.Item
	}
	fmt.Fprintf(&b, "%s%s\n", indent, name)
	for _, line := range a.Policy.lines() {
		fmt.Fprintf(&b, "%s  %s\n", indent, mail.Printable(line))
	}
	for _, r := range a.Rewrites {
		fmt.Fprintf(&b, "%s  %s\n", indent, mail.Printable(r.String()))
	}
	for _, line := range a.Lines() {
		fmt.Fprintf(&b, "%s  %s\n", indent, mail.Printable(line))
	}
	switch {
	case a.Delivery != nil:
		a.writeHandling(&b, indent+"    ")
		for _, line := range a.Delivery.lines() {
			fmt.Fprintf(&b, "%s    %s\n", indent, mail.Printable(line))
		}
	case a.Result == "duplicate":
		fmt.Fprintf(&b, "%s  → duplicate of another recipient\n", indent)
	case a.Result == "discard":
		fmt.Fprintf(&b, "%s  → discarded\n", indent)
	}
	if _, err := io.WriteString(w, b.String()); err != nil {
		return err
	}
	for _, child := range a.Children {
		if err := printTree(w, child, indent+"    "); err != nil {
			return err
		}
	}
	return nil
}

// writeHandling writes the bounce address, header changes and address data that the routers set.
func (a *routeResult) writeHandling(b *strings.Builder, indent string) {
	if a.ErrorsTo != nil {
		fmt.Fprintf(b, "%sbounces go to <%s>\n", indent, *a.ErrorsTo)
	}
	for _, field := range a.HeadersAdd {
		fmt.Fprintf(b, "%sadds %s\n", indent, mail.Printable(field))
	}
	for _, name := range a.HeadersRemove {
		fmt.Fprintf(b, "%sremoves %s\n", indent, name)
	}
	if a.Data != "" {
		fmt.Fprintf(b, "%sdata %s\n", indent, mail.Printable(a.Data))
	}
}
