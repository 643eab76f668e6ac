//go:build !linux

package scan

const takesHints = false

func startReading([]byte) {}

func finishReading([]byte) {}
