package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
)

// counterSamples selects the samples of /metrics that add up to each figure.
var counterSamples = map[string]*regexp.Regexp{
	consumerRequests: regexp.MustCompile(
		`(?m)^oncelog_http_requests_total\{.*(?:/consumers/|/transactions|"GET".*/topics/).*\} (\S+)$`),
	bucketWrites: regexp.MustCompile(`(?m)^oncelog_bucket_requests_total\{operation="put".*\} (\S+)$`),
}

// readServerCounters returns how many requests of consumers a server has served, and how many objects it has written
// to its bucket, if it has one.
func readServerCounters(ctx context.Context, url string) (map[string]float64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	metrics, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET /metrics: %s: %s", response.Status, metrics)
	}

	totals := map[string]float64{}
	for figure, samples := range counterSamples {
		for _, sample := range samples.FindAllStringSubmatch(string(metrics), -1) {
			count, err := strconv.ParseFloat(sample[1], 64)
			if err != nil {
				return nil, err
			}
			totals[figure] += count
		}
	}
	return totals, nil
}
