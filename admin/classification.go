package admin

import (
	"io"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/cluster/control"
)

// classification says who may call a procedure, and how a call is audited.
type classification struct {
	role control.Role
	// isChange is set if a call can change the cluster.
	isChange bool
	// logged is set if a call is written to the node's log.
	logged bool
	// class is the class of the audit record, or "" if there is none. command names the action in it.
	class   audit.Class
	command string
	// allowedOnWitness is set if a witness serves the procedure while encryption is on. A node that has stood down
	// serves the same ones.
	allowedOnWitness bool

	// The following fields are optional, and are explained at the methods that set them.
	wording        api.Wording
	subjectKeys    []string
	omittedKeys    []string
	needsArguments bool
	isCheck        func(request any) bool
	nameCommand    func(command string, fields jsonFields) string
	nameDenied     func(command string, body io.Reader) string
}

// unworded is the past tense of a command that the web UI shows by its name.
const unworded = ""

// classifyStatus classifies a procedure that changes nothing and shows no single message. It is not audited.
func classifyStatus(role control.Role) classification {
	return classification{role: role, logged: role != control.RoleViewer}
}

// classifyPreparation classifies a step of an admin's command that has no effect until an audited procedure follows.
func classifyPreparation(command string) classification {
	return classification{role: control.RoleAdmin, command: command}
}

// classifyRead classifies a procedure that shows a viewer messages, addresses or history.
func classifyRead(command, pastTense string) classification {
	return classification{role: control.RoleViewer, class: audit.Read, command: command}.worded(command, pastTense)
}

// classifyOperatorRead is like classifyRead for a procedure that viewers may not call.
func classifyOperatorRead(command, pastTense string) classification {
	return classification{role: control.RoleOperator, class: audit.Read, command: command}.worded(command, pastTense)
}

// classifyDisclosure classifies a procedure that changes nothing, but gives an admin content or secrets. Reads cannot evict
// its records.
func classifyDisclosure(command, pastTense string) classification {
	return classification{role: control.RoleAdmin, logged: true, class: audit.Admin, command: command}.worded(command, pastTense)
}

// classifyChange classifies a procedure that changes anything but messages.
func classifyChange(role control.Role, command, pastTense string) classification {
	return classification{role: role, isChange: true, logged: true, class: audit.Admin, command: command}.worded(command, pastTense)
}

// classifyMailChange classifies a procedure with which an operator changes messages.
func classifyMailChange(command, pastTense string) classification {
	return classification{role: control.RoleOperator, isChange: true, logged: true, class: audit.Mail, command: command}.worded(command, pastTense)
}

// forAdmins returns c with the admin role.
func (c classification) forAdmins() classification {
	c.role = control.RoleAdmin
	return c
}

// onWitnesses returns c for a procedure that concerns a witness's own operation, and needs no RPC that a witness
// may not make.
func (c classification) onWitnesses() classification {
	c.allowedOnWitness = true
	return c
}

// worded returns c with the past tense of a command that its records can name.
func (c classification) worded(command, pastTense string) classification {
	if c.wording == nil {
		c.wording = api.Wording{}
	}
	c.wording[command] = pastTense
	return c
}

// about returns c for a request that names what it affects under one of these JSON keys, in place of "id", "node" or "name".
func (c classification) about(keys ...string) classification {
	c.subjectKeys = keys
	return c
}

// omitting returns c with JSON keys of the request that are left out of the record.
func (c classification) omitting(keys ...string) classification {
	c.omittedKeys = keys
	return c
}

// onlyWithArguments returns c for a read that reveals no message, and is not recorded, unless it has arguments.
func (c classification) onlyWithArguments() classification {
	c.needsArguments = true
	return c
}

// unless returns c for a change whose request may ask only for a check, which is logged but not recorded.
func (c classification) unless[Q any](isCheck func(*Q) bool) classification {
	c.isCheck = func(request any) bool {
		q, ok := request.(*Q)
		return ok && isCheck(q)
	}
	return c
}

// namedBy returns c for a procedure that serves several commands. name returns the one that a request stands for, and
// removes the fields that tell.
func (c classification) namedBy(name func(command string, fields jsonFields) string) classification {
	c.nameCommand = name
	return c
}

// deniedAs returns c with a function that corrects the command in the record of a denied request. body is unread
// unless the procedure is for operators.
func (c classification) deniedAs(name func(command string, body io.Reader) string) classification {
	c.nameDenied = name
	return c
}
