package admin

import (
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
	// allowedOnWitness is set if a witness serves the procedure while encryption is on.
	allowedOnWitness bool
}

// classifyStatus classifies a procedure that changes nothing and shows no single message. It is not audited.
func classifyStatus(role control.Role) classification {
	return classification{role: role, logged: role != control.RoleViewer}
}

// classifyPreparation classifies a step of an admin's command that has no effect until an audited procedure follows.
func classifyPreparation(command string) classification {
	return classification{role: control.RoleAdmin, command: command}
}

// classifyRead classifies a procedure that shows a viewer messages, addresses or history.
func classifyRead(command string) classification {
	return classification{role: control.RoleViewer, class: audit.Read, command: command}
}

// classifyOperatorRead is like read for a procedure that viewers may not call.
func classifyOperatorRead(command string) classification {
	return classification{role: control.RoleOperator, class: audit.Read, command: command}
}

// classifyDisclosure classifies a procedure that changes nothing, but gives an admin content or secrets. Reads cannot evict
// its records.
func classifyDisclosure(command string) classification {
	return classification{role: control.RoleAdmin, logged: true, class: audit.Admin, command: command}
}

// classifyChange classifies a procedure that changes anything but messages.
func classifyChange(role control.Role, command string) classification {
	return classification{role: role, isChange: true, logged: true, class: audit.Admin, command: command}
}

// classifyMailChange classifies a procedure with which an operator changes messages.
func classifyMailChange(command string) classification {
	return classification{role: control.RoleOperator, isChange: true, logged: true, class: audit.Mail, command: command}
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
