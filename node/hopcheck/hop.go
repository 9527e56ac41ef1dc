package hopcheck

import (
	"slices"

	"quorumta/admin/api"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/mail"
)

// maxDetailBytes limits the text of a step.
const maxDetailBytes = 1000

// hop is the test of one next hop. It is used by one goroutine at a time.
type hop struct {
	api.HopTest
	// target is nil if routing has already decided the result.
	target    *route.Target
	suspended bool
	// Recipient n of m is offered to the hop, with the routers' handling. If m is nil, the test ends after the login.
	message        *message
	recipientIndex uint32
	handling       mail.Handling
	// failure is set if the stage failedStage has failed.
	failure     *site.Failure
	failedStage api.TestStage
	// unreachable is set if none of the hop's addresses has accepted a connection.
	unreachable bool
}

// newHop returns a hop without steps for recipient n of m.
func newHop(m *message, n uint32, router string) *hop {
	return &hop{Recipient: m.Recipients[n].Address.String(), Router: router, message: m, recipientIndex: n}
}

// addStep records a step.
func (h *hop) addStep(stage api.TestStage, result api.TestResult, detail string) {
	h.Steps = append(h.Steps, api.TestStep{Stage: stage, Result: result, Detail: mail.Printable(detail[:min(len(detail), maxDetailBytes)])})
	h.Result = h.Result.And(result)
}

// fail records a failed step.
func (h *hop) fail(stage api.TestStage, f *site.Failure) {
	h.failure = f
	h.failedStage = stage
	h.addStep(stage, api.TestFailed, f.Reply.Describe())
}

// failWith records a step that has failed on this node, and returns h.
func (h *hop) failWith(stage api.TestStage, reason string) *hop {
	h.fail(stage, &site.Failure{Reply: mail.Reply{Text: reason}})
	return h
}

// hasPassed reports whether the test has got through a stage.
func (h *hop) hasPassed(stage api.TestStage) bool {
	return slices.ContainsFunc(h.Steps, func(s api.TestStep) bool {
		return s.Stage == stage && (s.Result == api.TestOK || s.Result == api.TestSkipped)
	})
}
