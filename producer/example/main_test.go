package main

import (
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestExample runs the program as written, but for the address.
func TestExample(t *testing.T) {
	testrun.Long(t)
	s, err := server.New(server.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s.Serve(memory.Open(memory.Options{}))
	ts := httptest.NewServer(s)
	defer ts.Close()
	c, err := producer.NewClient(ts.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseIdleConnections()
	if _, _, err := c.PutTopic(t.Context(), "orders", openapi.PutTopicRequest{}); err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile("main.go")
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(t.TempDir(), "main.go")
	text := strings.Replace(string(source), "http://127.0.0.1:8080", ts.URL, 1)
	if err := os.WriteFile(program, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "go", "run", program).CombinedOutput()
	if want := "0 anna {\"order\":17}\n"; err != nil || string(out) != want {
		t.Errorf("%v, printed %q, want %q", err, out, want)
	}
	list, err := c.Records(t.Context(), "orders", 0, producer.Read{})
	if err != nil || len(list.Records) != 1 || string(list.Records[0].Value) != `{"order":17}` {
		t.Errorf("other clients do not read the value as JSON: %+v, %v", list.Records, err)
	}
}
