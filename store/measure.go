package store

import "time"

// Measure is an engine-specific metric.
type Measure struct {
	// Name follows the conventions of Prometheus, without the prefix oncelog_.
	Name  string
	Help  string
	Value int64
	// Counter means that the value only grows. Otherwise the metric is a gauge.
	Counter bool
	// Nanos means that Value is a time in nanoseconds.
	Nanos bool
}

// Float returns the value as Prometheus expects it, with times in seconds.
func (m Measure) Float() float64 {
	if m.Nanos {
		return time.Duration(m.Value).Seconds()
	}
	return float64(m.Value)
}
