package webui

import "net/url"

// menuGroup is a part of the menu. The first has no heading.
type menuGroup struct {
	Heading string
	Entries []menuEntry
}

// menuEntry is a link in the menu. Icon is an SVG path in a box of 16 by 16.
type menuEntry struct {
	Name, To, Icon string
}

// menu lists the pages by job. A user sees only those that they may open.
var menu = []menuGroup{
	{"", []menuEntry{{"Overview", "/", "M2 2h5v5H2zM9 2h5v5H9zM2 9h5v5H2zM9 9h5v5H9z"}}},
	{"Mail", []menuEntry{
		{"Messages", "/messages", "M1.5 3.5h13v9h-13zM2 4l6 5 6-5"},
		{"Queue", "/messages?q=is:open", "M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2zM8 5v3l2 2"},
		{"Dead letters", "/dead-letters", "M2 3h12v3H2zM3 6v7h10V6M7 9h2"},
		{"Destinations", "/sites", "M14 2L2 7l5 2 2 5zM14 2L7 9"},
		{"Applications", "/apps", "M8 2l6 3v6l-6 3-6-3V5zM2 5l6 3 6-3M8 8v6"},
	}},
	{"Statistics", []menuEntry{
		{"Charts", "/charts", "M2 14h12M4 11V8M8 11V3M12 11V6"},
		{"Senders", "/senders", "M8 2a3 3 0 1 0 0 6 3 3 0 0 0 0-6zM2 14c1-5 11-5 12 0"},
		{"Report", "/report", "M2 3h12v11H2zM2 7h12M5 2v2M11 2v2"},
	}},
	{"Operations", []menuEntry{
		{"Cluster", "/cluster", "M2 2h12v5H2zM2 9h12v5H2zM5 4.5h1M5 11.5h1"},
		{"Configuration", "/config", "M2 4h12M2 8h12M2 12h12M5 2.5v3M11 6.5v3M7 10.5v3"},
		{"Transcripts", "/transcripts", "M2 3h12v8H7l-3 3v-3H2zM5 7h6"},
		{"Audit log", "/audit", "M3 2h10v12H3zM6 5h4M6 8h4M6 11h2"},
	}},
}

// currentMenuEntry returns the name of the entry that leads to the URL u, or otherwise fallback.
func currentMenuEntry(u *url.URL, fallback string) string {
	address := u.Path
	if query := u.Query().Get("q"); query != "" {
		address += "?q=" + query
	}
	for _, group := range menu {
		for _, entry := range group.Entries {
			if entry.To == address {
				return entry.Name
			}
		}
	}
	return fallback
}
