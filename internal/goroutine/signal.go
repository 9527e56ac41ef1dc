package goroutine

// Signal wakes the goroutine that receives from c. It does nothing if the send would block.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
