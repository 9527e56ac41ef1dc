package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestCertificateDifferences(t *testing.T) {
	issued := func(names ...string) PresentedCertificate { return PresentedCertificate{"mx", "Corp CA", names} }
	selfSigned := PresentedCertificate{Listener: "mx"}
	for _, c := range []struct {
		name  string
		nodes []PresentedCertificate
		want  string
	}{
		{"generated", []PresentedCertificate{selfSigned, selfSigned, selfSigned}, ""},
		{"one name", []PresentedCertificate{issued("smtp.example"), issued("smtp.example")}, ""},
		{"a name each", []PresentedCertificate{issued("a.example"), issued("b.example"), issued("c.example")}, ""},
		{"a wildcard", []PresentedCertificate{issued("smtp.corp.example"), issued("*.corp.example")}, ""},
		{"one replaced", []PresentedCertificate{issued("smtp.example"), selfSigned, selfSigned},
			"the certificates of listener mx differ: issued by Corp CA on n1; self-signed on n2, n3"},
		{"one lacks a name", []PresentedCertificate{issued("smtp.example"), issued(), issued("smtp.example")},
			"the certificate of listener mx on n2 lacks smtp.example, which other nodes present"},
		{"only one has a name", []PresentedCertificate{issued("smtp.example"), issued()},
			"the certificate of listener mx on n2 lacks smtp.example, which other nodes present"},
	} {
		s := Status{Nodes: []Node{{Name: "down"}}}
		for i, presented := range c.nodes {
			s.Nodes = append(s.Nodes, Node{Name: fmt.Sprint("n", i+1), Presented: []PresentedCertificate{presented}})
		}
		if got := strings.Join(s.DescribeCertificateDifferences(), "\n"); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
