package applications

// IsTooLarge reports whether a message of size bytes exceeds the limit of e, which may be nil.
func (e *Entry) IsTooLarge(size int64) bool {
	return e != nil && e.MaxMessageBytes > 0 && size > e.MaxMessageBytes
}

// RestrictsSenders reports whether e, which may be nil, allows only certain senders.
func (e *Entry) RestrictsSenders() bool { return e != nil && e.Senders != nil }

// RestrictsRecipients reports whether e, which may be nil, allows only certain recipients.
func (e *Entry) RestrictsRecipients() bool { return e != nil && e.RecipientDomains != nil }

// HasRateLimit reports whether e, which may be nil, limits messages or recipients.
func (e *Entry) HasRateLimit() bool { return e != nil && (e.Messages != nil || e.Recipients != nil) }
