package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
)

// TestDeployedGateways: the gateways of docs/deploy start with settings that exist, and their
// probes ask for something that answers.
func TestDeployedGateways(t *testing.T) {
	s, err := server.New(server.Options{})
	must(t, err)
	s.Serve(memory.Open(memory.Options{}))
	defer s.Drain()
	probed := httptest.NewServer(s)
	defer probed.Close()
	var compose struct {
		Gateway struct {
			Command     []string
			Environment map[string]string
		} `yaml:"x-oncelog"`
	}
	readYAML(t, "compose.yaml", &compose)
	checkSettings(t, compose.Gateway.Command, compose.Gateway.Environment)

	type probe struct {
		HTTPGet struct{ Path string } `yaml:"httpGet"`
	}
	var deployment struct {
		Spec struct {
			Template struct {
				Spec struct {
					Containers []struct {
						Env            []struct{ Name, Value string }
						ReadinessProbe probe `yaml:"readinessProbe"`
						LivenessProbe  probe `yaml:"livenessProbe"`
					}
				}
			}
		}
	}
	readYAML(t, "kubernetes.yaml", &deployment)
	for _, c := range deployment.Spec.Template.Spec.Containers {
		env := map[string]string{}
		for _, e := range c.Env {
			if e.Name != "GOMEMLIMIT" { // a setting of Go
				env[e.Name] = e.Value
			}
		}
		checkSettings(t, []string{"serve"}, env)
		for _, p := range []probe{c.ReadinessProbe, c.LivenessProbe} {
			resp, err := probed.Client().Get(probed.URL + p.HTTPGet.Path)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if p.HTTPGet.Path == "" || resp.StatusCode != http.StatusOK {
				t.Errorf("probe %q: %s", p.HTTPGet.Path, resp.Status)
			}
		}
	}
}

// readYAML decodes the first document of a file.
func readYAML(t *testing.T, name string, out any) {
	t.Helper()
	text, err := os.ReadFile("../../docs/deploy/" + name)
	if err != nil {
		t.Fatal(err)
	}
	first, _, _ := bytes.Cut(text, []byte("\n---\n"))
	if err := yaml.Load(first, out); err != nil {
		t.Fatal(err)
	}
}

// checkSettings reads a command line in an environment. Variables that are no setting would be
// ignored.
func checkSettings(t *testing.T, args []string, env map[string]string) {
	t.Helper()
	for name, value := range env {
		t.Setenv(name, value)
	}
	command, _, err := parse(args, &stdio{out: io.Discard, err: io.Discard})
	if err != nil {
		t.Fatal(err)
	}
	known := []string{}
	for _, f := range command.Flags() {
		known = append(known, f.Envs...)
	}
	for name := range env {
		if !slices.Contains(known, name) || !strings.HasPrefix(name, "ONCELOG_") {
			t.Errorf("%v has no setting %s", args, name)
		}
	}
	if len(env) == 0 {
		t.Error("no settings")
	}
}

func TestBucketCompose(t *testing.T) {
	var compose struct {
		Server struct {
			Command     []string
			Environment map[string]string
		} `yaml:"x-oncelog"`
	}
	readYAML(t, "compose-bucket.yaml", &compose)
	for name := range compose.Server.Environment {
		if strings.HasPrefix(name, "AWS_") {
			delete(compose.Server.Environment, name)
		}
	}
	checkSettings(t, compose.Server.Command, compose.Server.Environment)
}
