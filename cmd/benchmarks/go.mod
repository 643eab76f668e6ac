module github.com/oncelog/oncelog/cmd/benchmarks

go 1.27.0

require (
	github.com/oncelog/oncelog v0.0.0
	github.com/redis/rueidis v1.0.80
	github.com/twmb/franz-go v1.22.6
	github.com/twmb/franz-go/pkg/kadm v1.20.2
	golang.org/x/sync v0.25.0
	golang.org/x/sys v0.51.0
)

require (
	github.com/klauspost/compress v1.21.1 // indirect
	github.com/pierrec/lz4/v4 v4.2.1 // indirect
	github.com/twmb/franz-go/pkg/kmsg v1.15.3 // indirect
	golang.org/x/text v0.45.0 // indirect
)

replace github.com/oncelog/oncelog => ../..
