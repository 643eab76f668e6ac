package page

import "errors"

// ErrTruncated means that a file is shorter than its meta page says.
var ErrTruncated = errors.New("cut off")
