package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"net"
	"slices"
	"strings"

	"quorumta/internal/admin/api"
	"quorumta/queue"
)

// Sites is what delivery knows of sites, for the server; every field is needed but WarmUps.
type Sites struct {
	// Key is the note of an order; false where there is no such subject. Parse is
	// its inverse.
	Key   func(subject, name string) (key string, ok bool)
	Parse func(key string) (subject, name string, ok bool)
	// Lessons is the prefix of the notes of what was learnt, Orders that of
	// orders.
	Lessons, Orders string
	// Reroutes is the prefix of the notes that name hosts for a domain; CheckHost says what is wrong with one.
	Reroutes  string
	CheckHost func(host string) error
	// All lists this node's sites.
	All func() []api.Site
	// WarmUps lists how far new addresses are; nil: there are none.
	WarmUps func() []api.WarmUp
	// Retry has hosts tried at once, at all nodes, by their names or the keys of their sites
	// in lower case.
	Retry func(hosts map[string]bool)
}

// OfferSites lets the server answer about sites.
func (s *Server) OfferSites(sites Sites) { s.sites = sites }

func (s *Server) siteList(_ context.Context, q *api.SitesRequest) (*api.Sites, error) {
	out := &api.Sites{Orders: []api.Order{}, Lessons: []api.Lesson{}, Sites: []api.Site{}}
	if s.sites.All == nil {
		return out, nil
	}
	var keys []string
	for _, x := range s.sites.All() {
		named := strings.EqualFold(x.Key, q.Name) || x.Place != "" && strings.EqualFold(x.Place, q.Name) || slices.ContainsFunc(x.Hosts, func(h string) bool { return strings.EqualFold(h, q.Name) })
		if named || q.Name == "" || strings.EqualFold(x.Provider, q.Name) {
			out.Sites = append(out.Sites, x)
			keys = append(keys, x.Key, cmp.Or(x.Place, x.Key))
		}
	}
	for _, n := range s.queue.Notes(s.sites.Orders) {
		subject, name, ok := s.sites.Parse(n.Key)
		if ok && (q.Name == "" || strings.EqualFold(name, q.Name)) {
			out.Orders = append(out.Orders, api.Order{
				Subject: subject, Name: name, By: n.By, Why: n.Why, At: api.Time{Time: n.At}, Until: maybe(n.Until),
			})
		}
	}
	for _, n := range s.queue.Notes(s.sites.Lessons) {
		if q.Name == "" || slices.Contains(keys, lessonSite(n)) || hasHost(lessonSite(n), q.Name) {
			out.Lessons = append(out.Lessons, api.Lesson{Lesson: json.RawMessage(n.Value), At: api.Time{Time: n.At}, Until: maybe(n.Until)})
		}
	}
	out.WarmUps, out.Reroutes = s.warmUps(q.Name, out.Sites), s.reroutes(q.Name)
	return out, nil
}

// warmUps are those of the address or the provider with a name, or of the providers of some sites; all for "".
func (s *Server) warmUps(name string, sites []api.Site) []api.WarmUp {
	if s.sites.WarmUps == nil {
		return nil
	}
	return slices.DeleteFunc(s.sites.WarmUps(), func(w api.WarmUp) bool {
		there := slices.ContainsFunc(sites, func(x api.Site) bool { return x.Provider == w.Provider })
		return name != "" && !there && !strings.EqualFold(w.Address, name) && !strings.EqualFold(w.Provider, name)
	})
}

// hasHost reports whether the key of a site names a host. So a node finds what others have learnt
// of a site to which it has sent nothing.
func hasHost(key, host string) bool {
	hosts, _, _ := strings.Cut(key, " ")
	return slices.ContainsFunc(strings.FieldsFunc(hosts, func(r rune) bool { return r == ',' || r == '|' }), func(h string) bool {
		name, _, err := net.SplitHostPort(h)
		return err == nil && strings.EqualFold(name, host)
	})
}

// lessonSite is the key of the site that a lesson is about.
func lessonSite(n queue.Note) string {
	var about struct {
		Site string `json:"site"`
	}
	_ = json.Unmarshal([]byte(n.Value), &about)
	return about.Site
}

func (s *Server) siteOrder(ctx context.Context, q *api.OrderRequest) (*api.Done, error) {
	by := attributed(ctx, q.By)
	if by == "" {
		return nil, invalid("the request must name a user in the by field, for the audit log")
	}
	if s.sites.Key == nil {
		return nil, invalid("this node does not deliver mail; send the request to another node")
	}
	key, ok := s.sites.Key(q.Subject, q.Name)
	if !ok || q.Name == "" {
		return nil, invalid("cannot suspend or resume %q; specify a site, sender, domain or login together with its name", q.Subject)
	}
	if !q.End {
		n := queue.Note{Key: key, By: by, Why: q.Why}
		if q.Until != nil {
			n.Until = q.Until.Time
		}
		return &api.Done{Count: 1}, s.queue.NoteBy(ctx, n)
	}
	done, err := s.endOrder(ctx, key, by, q.Why)
	if err != nil {
		return nil, err
	}
	var ends []string
	hosts := map[string]bool{}
	if q.Subject == "site" {
		name := strings.ToLower(strings.TrimSuffix(q.Name, "."))
		list, err := s.siteList(ctx, &api.SitesRequest{Name: name})
		if err != nil {
			return nil, err
		}
		hosts[name] = true
		for _, x := range list.Sites {
			for _, host := range x.Hosts {
				hosts[strings.ToLower(host)] = true
			}
			if x.Suspended != nil {
				done.Count++
			}
		}
		for _, n := range s.queue.Notes(s.sites.Lessons) {
			site := lessonSite(n)
			if strings.EqualFold(site, name) || hasHost(site, name) || slices.ContainsFunc(list.Sites, func(x api.Site) bool { return x.Key == site || x.Place == site }) {
				ends = append(ends, n.Key)
			}
		}
	}
	for _, key := range ends {
		if err := s.queue.Unnote(ctx, key, by, q.Why); err != nil {
			return done, err
		}
		done.Count++
	}
	if len(hosts) > 0 {
		s.sites.Retry(hosts)
	}
	return done, nil
}

// endOrder ends an order, also one of which this node has not heard yet. It counts one that it has.
func (s *Server) endOrder(ctx context.Context, key, by, why string) (*api.Done, error) {
	done := &api.Done{}
	if _, known := s.queue.Noted(key); known {
		done.Count = 1
	}
	return done, s.queue.Unnote(ctx, key, by, why)
}
