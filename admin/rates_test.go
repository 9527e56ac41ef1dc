package admin

import (
	"context"
	"slices"
	"testing"

	"quorumta/admin/api"
	"quorumta/cluster/control"
)

func TestOnlyAdminsListTheNamesOfFailedLogins(t *testing.T) {
	s := open(t).server
	s.rates.rates = Rates{List: func(_ context.Context, q api.RatesRequest) (*api.Rates, error) {
		counts := []api.RateCount{{Unit: "messages", Key: "ann"}}
		for _, key := range []string{"192.0.2.1", "2001:db8::/64", "typed"} {
			counts = append(counts, api.RateCount{Unit: "failed_logins", Key: key})
		}
		return &api.Rates{Counts: slices.DeleteFunc(counts, func(c api.RateCount) bool { return q.Key != "" && c.Key != q.Key })}, nil
	}}
	for _, c := range []struct {
		role control.Role
		key  string
		want []string
	}{
		{control.RoleAdmin, "", []string{"ann", "192.0.2.1", "2001:db8::/64", "typed"}},
		{control.RoleOperator, "", []string{"ann", "192.0.2.1", "2001:db8::/64", hiddenName}},
		{control.RoleViewer, "typed", []string{"typed"}},
	} {
		list, err := s.ClientFor("lena", api.Permissions{Role: string(c.role)}).Call(t.Context(), api.ProcRateList, api.RatesRequest{Key: c.key})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, count := range list.Counts {
			got = append(got, count.Key)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("the role %s gets %q for the key %q, want %q", c.role, got, c.key, c.want)
		}
	}
}
