package problem

// An advisedError adds advice to the response for another error.
type advisedError struct {
	error
	advice string
}

func (e *advisedError) Unwrap() error { return e.error }

// WithAdvice returns an error whose response is that of err, with advice at the end of its detail. It is for advice
// that holds on only some of the routes on which the error occurs.
func WithAdvice(err error, advice string) error { return &advisedError{err, advice} }
