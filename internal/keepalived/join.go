package keepalived

// JoinExceptionHint follows a printed join command that has the flags of JoinFlags.
const JoinExceptionHint = " (omit the floating address for a witness, or in another subnet)"

// JoinFlags returns the flags with which "init --join" sets up an address, each preceded by a space.
func JoinFlags(address string, routerID int) string {
	return " --floating-address " + FormatArguments(address, routerID)
}

// JoinSuffix returns JoinFlags and JoinExceptionHint, for the end of a printed join command.
func (s Settings) JoinSuffix() string {
	return JoinFlags(s.Address.String(), s.RouterID) + JoinExceptionHint
}

// InstalledJoinSuffix returns JoinSuffix for this machine's floating address, or "" if it is not known to have one.
func InstalledJoinSuffix() string {
	f, err := Read(InstalledPath)
	if err != nil || !f.IsStandard() {
		return ""
	}
	return f.JoinSuffix()
}
