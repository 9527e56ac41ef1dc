package admin

// service is a type whose methods implement procedures. Its method in ignores its receiver, and returns the server's
// instance of the type, so that a row of the procedures needs to name only the method.
type service[S any] interface {
	in(*Server) S
}

// serviceOf returns the server's service of type S.
func serviceOf[S service[S]](s *Server) S {
	var none S
	return none.in(s)
}

func (*Server) in(s *Server) *Server                             { return s }
func (*AccessManager) in(s *Server) *AccessManager               { return s.Access }
func (*Auditor) in(s *Server) *Auditor                           { return s.Auditor }
func (*ConfigurationManager) in(s *Server) *ConfigurationManager { return s.Configs }
func (*Destinations) in(s *Server) *Destinations                 { return s.destinations }
func (*StatusReporter) in(s *Server) *StatusReporter             { return s.Reporter }
func (*applicationReporter) in(s *Server) *applicationReporter   { return s.applications }
func (*captureManager) in(s *Server) *captureManager             { return s.captures }
func (*credentialManager) in(s *Server) *credentialManager       { return s.credentials }
func (*drainer) in(s *Server) *drainer                           { return s.drains }
func (*importer) in(s *Server) *importer                         { return s.imports }
func (*membershipManager) in(s *Server) *membershipManager       { return s.membership }
func (*messageEditor) in(s *Server) *messageEditor               { return s.editor }
func (*messageReader) in(s *Server) *messageReader               { return s.messages }
func (*rateManager) in(s *Server) *rateManager                   { return s.rates }
func (*statistics) in(s *Server) *statistics                     { return s.statistics }
func (*suppressionList) in(s *Server) *suppressionList           { return s.suppressions }
