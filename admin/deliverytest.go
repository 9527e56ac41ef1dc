package admin

import (
	"context"

	"quorumta/admin/api"
)

// DeliveryTests gives the server access to the test of routes. Both fields are required.
type DeliveryTests struct {
	Validate func(api.DeliveryTestRequest) error
	Run      func(context.Context, api.DeliveryTestRequest) (*api.DeliveryTest, error)
}

// testDelivery tries the route of an address from every node.
func (s *Server) testDelivery(ctx context.Context, q *api.DeliveryTestRequest) (*api.DeliveryTest, error) {
	if err := s.deliveryTests.Validate(*q); err != nil {
		return nil, invalidArgumentf("%v", err)
	}
	if err := s.editor.checkTestRecipient(ctx, q); err != nil {
		return nil, err
	}
	return s.deliveryTests.Run(ctx, *q)
}
