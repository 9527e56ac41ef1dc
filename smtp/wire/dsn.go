package wire

import (
	gosmtp "github.com/emersion/go-smtp"

	"quorumta/mail"
)

// ConvertReturn converts a RET parameter to a mail.Return.
func ConvertReturn(r gosmtp.DSNReturn) mail.Return {
	switch r {
	case gosmtp.DSNReturnFull:
		return mail.ReturnFull
	case gosmtp.DSNReturnHeaders:
		return mail.ReturnHeaders
	}
	return mail.ReturnUnset
}

// ConvertNotify converts a NOTIFY parameter to a mail.Notify.
func ConvertNotify(list []gosmtp.DSNNotify) mail.Notify {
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
