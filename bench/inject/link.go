package inject

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// Path is a one-way path between two hosts.
type Path struct{ From, To *Host }

// PathsBetween returns the paths between h and others, in both directions.
func PathsBetween(h *Host, others ...*Host) []Path {
	return append(PathsTo(h, others...), PathsFrom(h, others...)...)
}

// PathsTo returns the paths from others to h.
func PathsTo(h *Host, others ...*Host) []Path {
	var links []Path
	for _, o := range others {
		links = append(links, Path{From: o, To: h})
	}
	return links
}

// PathsFrom returns the paths from h to others.
func PathsFrom(h *Host, others ...*Host) []Path {
	var links []Path
	for _, o := range others {
		links = append(links, Path{From: h, To: o})
	}
	return links
}

// Others returns all hosts except the given ones.
func (l *Lab) Others(excluded ...*Host) []*Host {
	var others []*Host
	for _, h := range l.Hosts {
		among := false
		for _, t := range excluded {
			among = among || t == h
		}
		if !among {
			others = append(others, h)
		}
	}
	return others
}

// Partition drops all packets on the given paths, in addition to earlier cuts.
func (l *Lab) Partition(ctx context.Context, links ...Path) error {
	for _, h := range l.Hosts {
		var rules strings.Builder
		for _, w := range links {
			if w.To == h {
				fmt.Fprintf(&rules, "-A INPUT -s %s -j DROP\n", w.From.Address)
			}
		}
		if rules.Len() == 0 {
			continue
		}
		if err := h.applyRules(ctx, "filter", rules.String()); err != nil {
			return err
		}
	}
	return nil
}

// SetConnected sets whether the bridge forwards the host's frames, including ARP. The host sees no change of its link.
func (h *Host) SetConnected(ctx context.Context, connected bool) error {
	if connected {
		return runIP(ctx, "link set "+h.link+" master "+h.bridge+"\n")
	}
	return runIP(ctx, "link set "+h.link+" nomaster\n")
}

// FilterOutbound applies an iptables rule, such as "-p tcp --dport 25 -j DROP", to the packets that the host sends.
func (h *Host) FilterOutbound(ctx context.Context, rule string) error {
	return h.applyRules(ctx, "filter", "-A OUTPUT "+rule+"\n")
}

// Heal undoes all cuts and outbound filters on all hosts.
func (l *Lab) Heal(ctx context.Context) error {
	var errs []error
	for _, h := range l.Hosts {
		errs = append(errs, h.applyRules(ctx, "filter", "-F INPUT\n-F OUTPUT\n"))
	}
	return errors.Join(errs...)
}

// applyRules applies iptables rules to a table on the host.
func (h *Host) applyRules(ctx context.Context, table, rules string) error {
	err := runWithInput(ctx, "*"+table+"\n"+rules+"COMMIT\n", "ip", "netns", "exec", h.namespace, "iptables-restore", "--noflush", "--wait", "5")
	if err != nil {
		return fmt.Errorf("packet filter of host %s: %w", h.Name, err)
	}
	return nil
}
