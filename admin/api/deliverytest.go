package api

import "quorumta/mail"

// ProcDeliveryTest tries the route of an address from every node.
const ProcDeliveryTest Procedure[DeliveryTestRequest, DeliveryTest] = "DeliveryTest"

// DeliveryTestRequest describes the message whose delivery is tested. The test may take more than a minute.
type DeliveryTestRequest struct {
	Address string `json:"address"`
	// Sender is "<>" for the null sender, and "" for the configured default.
	Sender string `json:"sender,omitempty"`
	// Client, Login, Listener and Application say where the message comes from. All are optional.
	Client      string `json:"client,omitempty"`
	Login       string `json:"login,omitempty"`
	Listener    string `json:"listener,omitempty"`
	Application string `json:"application,omitempty"`
	// Send queues the message after the test, whatever its result.
	Send bool   `json:"send,omitempty"`
	By   string `json:"by,omitempty"`
}

// TestResult is the result of a delivery test or of a part of it.
type TestResult string

// The results. Only a step can be skipped, which means that delivery would omit it too.
const (
	TestOK      TestResult = "ok"
	TestSkipped TestResult = "skipped"
	TestUnknown TestResult = "unknown"
	TestFailed  TestResult = "failed"
)

// And returns the result of a test whose parts have the results r and other. Failed takes precedence over unknown, and
// unknown over OK.
func (r TestResult) And(other TestResult) TestResult {
	switch {
	case r == TestFailed || other == TestFailed:
		return TestFailed
	case r == TestUnknown || other == TestUnknown:
		return TestUnknown
	}
	return TestOK
}

// TestStage names a step of a delivery test.
type TestStage string

// The stages.
const (
	StageRoute      TestStage = "route"
	StageDNS        TestStage = "dns"
	StageConnection TestStage = "connection"
	StageTLS        TestStage = "tls"
	StageLogin      TestStage = "login"
	StageSender     TestStage = "sender"
	StageRecipient  TestStage = "recipient"
)

// TestStages lists the stages in order.
var TestStages = []TestStage{StageRoute, StageDNS, StageConnection, StageTLS, StageLogin, StageSender, StageRecipient}

// DeliveryTest is the result of "test delivery".
type DeliveryTest struct {
	Address string     `json:"address"`
	Sender  string     `json:"sender"`
	Result  TestResult `json:"result"`
	// Nodes has an entry for each member that is not a witness.
	Nodes []NodeTest `json:"nodes"`
	// Message is set if sending was requested.
	Message *TestMessage `json:"message,omitempty"`
}

// NodeTest is one node's part of a DeliveryTest.
type NodeTest struct {
	Node   string     `json:"node"`
	Result TestResult `json:"result"`
	// Error says why the node has tested nothing, or only some of the hops.
	Error string `json:"error,omitempty"`
	// Note says which part of policy the node has not checked.
	Note string    `json:"note,omitempty"`
	Hops []HopTest `json:"hops"`
}

// HopTest is the test of one next hop for one recipient.
type HopTest struct {
	// Recipient is the address after rewriting and alias expansion.
	Recipient string `json:"recipient"`
	Router    string `json:"router,omitempty"`
	Transport string `json:"transport,omitempty"`
	// Hop is "host:port", "domain/mx" or "transport NAME". It is absent if routing has found none.
	Hop    string     `json:"hop,omitempty"`
	Result TestResult `json:"result"`
	// Steps omits the stages that were not reached.
	Steps []TestStep `json:"steps"`
}

// TestStep is the result of one stage. Detail can contain a remote server's reply.
type TestStep struct {
	Stage  TestStage  `json:"stage"`
	Result TestResult `json:"result"`
	Detail string     `json:"detail"`
}

// TestMessage is the message of "test delivery --send".
type TestMessage struct {
	ID     mail.MessageID `json:"id,omitempty"`
	Result TestResult     `json:"result"`
	// Error says why the message could not be queued or followed.
	Error string `json:"error,omitempty"`
	// Recipients and History are added by the command as it follows the message.
	Recipients []RecipientState `json:"recipients,omitempty"`
	History    []Event          `json:"history,omitempty"`
}
