module github.com/oncelog/oncelog/cmd/benchmarks

go 1.26.0

require (
	github.com/oncelog/oncelog v0.0.0
	github.com/redis/rueidis v1.0.80
	github.com/twmb/franz-go v1.22.4
	github.com/twmb/franz-go/pkg/kadm v1.20.0
	golang.org/x/sync v0.25.0
	golang.org/x/sys v0.50.0
)

require (
	github.com/go-json-experiment/json v1.27.2 // indirect
	github.com/klauspost/compress v1.20.5 // indirect
	github.com/pierrec/lz4/v4 v4.1.34 // indirect
	github.com/twmb/franz-go/pkg/kmsg v1.15.3 // indirect
	golang.org/x/text v0.44.0 // indirect
)

replace github.com/oncelog/oncelog => ../..
