package api

import "testing"

func TestRefusedNodesAreNotCalledDown(t *testing.T) {
	up := Node{Name: "n1", Alive: true}
	down := Node{Name: "n2"}
	refused := Node{Name: "n3", Refusal: "n3 is refused"}
	for want, nodes := range map[string][]Node{
		"":                                 {up},
		": n2 is down":                     {up, down},
		": n3 is too old for this version": {up, refused},
		": n2 is down, and n3 is too old for this version": {up, down, refused},
	} {
		s := Status{Nodes: nodes}
		if got := s.downNodesClause(); got != want {
			t.Errorf("downNodesClause() = %q, want %q", got, want)
		}
	}
}
