package parameter

import (
	gosmtp "github.com/emersion/go-smtp"

	"quorumta/mail"
)

// Return is what RET asks for.
func Return(r gosmtp.DSNReturn) mail.Return {
	switch r {
	case gosmtp.DSNReturnFull:
		return mail.ReturnFull
	case gosmtp.DSNReturnHeaders:
		return mail.ReturnHeaders
	}
	return mail.ReturnUnset
}

// Notify is what NOTIFY asks for.
func Notify(list []gosmtp.DSNNotify) mail.Notify {
	var n mail.Notify
	for _, word := range list {
		switch word {
		case gosmtp.DSNNotifyNever:
			n |= mail.NotifyNever
		case gosmtp.DSNNotifySuccess:
			n |= mail.NotifySuccess
		case gosmtp.DSNNotifyFailure:
			n |= mail.NotifyFailure
		case gosmtp.DSNNotifyDelayed:
			n |= mail.NotifyDelay
		}
	}
	return n
}
