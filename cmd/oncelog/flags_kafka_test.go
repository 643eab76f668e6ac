package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestKafkaFlags(t *testing.T) {
	t.Parallel()
	brokers := []string{"127.0.0.1:0"}
	for want, flags := range map[string]kafkaFlags{
		"need --kafka":              {KafkaTokenFile: "token"},
		"needs --kafka-cert":        {Kafka: brokers, KafkaKey: "key"},
		"PLAIN needs --kafka-user":  {Kafka: brokers, KafkaSASL: "plain"},
		"needs --kafka-token-file":  {Kafka: brokers, KafkaSASL: "OAUTHBEARER"},
		`"GSSAPI" is not supported`: {Kafka: brokers, KafkaSASL: "GSSAPI"},
		"either --kafka-user or --kaf": {
			Kafka: brokers, KafkaUser: "u", KafkaPasswordFile: "password", KafkaTokenFile: "token",
		},
	} {
		if err := flags.validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: validate = %v, want an error with %q", flags, err, want)
		}
	}
}

func TestKafkaTokenFiles(t *testing.T) {
	t.Parallel()
	// Each file's text maps to its token, or to the end of its error.
	for text, want := range map[string]string{
		"abc":                                 "abc",
		"\xef\xbb\xbfabc\r\n\r\n":             "abc",
		"\xff\xfea\x00b\x00c\x00\r\x00\n\x00": "abc",
		"Bearer abc \n":                       "abc",
		"\n":                                  "is empty",
		"abc\ndef\n":                          "has more than one line; it must have only the token",
	} {
		flags := kafkaFlags{KafkaTokenFile: filepath.Join(t.TempDir(), "token")}
		must(t, os.WriteFile(flags.KafkaTokenFile, []byte(text), 0o600))

		got, err := flags.readKafkaToken()

		isWantedError := err != nil && strings.HasSuffix(err.Error(), want)
		if got != want && !isWantedError {
			t.Errorf("%q: readKafkaToken = %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestKafkaKeysAreLimitedUnlessTheFlagIsZero(t *testing.T) {
	t.Parallel()
	for want, flag := range map[int64]*int64{2_000_000: nil, 0: new(int64(0)), 5: new(int64(5))} {
		flags := kafkaFlags{Kafka: []string{"kafka:9092"}, KafkaMaxKeys: flag}
		must(t, flags.validate())
		if got := flags.maxKeys(); got != want {
			t.Errorf("the limit is %d, want %d", got, want)
		}
	}
}
