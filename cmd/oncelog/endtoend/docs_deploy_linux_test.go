package endtoend

import (
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/oncelog/oncelog/openapi"
)

// The tests in this file start the program with the arguments, variables and files of each file in docs/deploy, and then
// set a source. They need no container engine: a folder stands for the root of each container.

// deployment is one process of a file in docs/deploy.
type deployment struct {
	t      *testing.T
	root   string
	args   []string
	env    map[string]string
	probes []string // paths
	token  string

	url string
}

func newDeployment(t *testing.T, variables []string) *deployment {
	t.Helper()
	d := &deployment{t: t, root: t.TempDir(), env: map[string]string{"TMPDIR": "/tmp"}}
	for variable := range strings.FieldsSeq(strings.Join(variables, " ")) {
		name, value, _ := strings.Cut(variable, "=")
		d.env[name] = value
	}
	return d
}

// fromImage has the folders, variables and arguments of the Containerfile.
func fromImage(t *testing.T) *deployment {
	t.Helper()
	file := deployFile(t, "Containerfile")
	d := newDeployment(t, captures(`^ENV (.*)`, file))
	must(t, json.Unmarshal([]byte(captures(`^CMD (.*)`, file)[0]), &d.args))
	for _, folder := range captures(`^COPY --from=build --chown=\S+ /data (\S+)`, file) {
		must(t, os.Mkdir(d.inside(folder), 0o700))
	}
	return d
}

// inside moves an absolute path below the root, and leaves any other text as it is.
func (d *deployment) inside(text string) string {
	if strings.HasPrefix(text, "/") {
		return d.root + text
	}
	return text
}

func (d *deployment) mount(path string, content []byte) {
	d.t.Helper()
	must(d.t, os.MkdirAll(filepath.Dir(d.inside(path)), 0o700))
	must(d.t, os.WriteFile(d.inside(path), content, 0o444))
}

func (d *deployment) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(d.t.Context(), "oncelog")
	for _, arg := range args {
		cmd.Args = append(cmd.Args, d.inside(arg))
	}
	for name, value := range d.env {
		cmd.Env = append(cmd.Env, name+"="+d.inside(value))
	}
	cmd.Dir, cmd.Stderr = d.root, d.t.Output()
	return cmd
}

// point replaces the value of a variable that the file sets with this test's address.
func (d *deployment) point(name, address string) *deployment {
	d.t.Helper()
	if d.env[name] == "" {
		d.t.Fatalf("the file does not set %s", name)
	}
	d.env[name] = address
	return d
}

// start waits until the server and its probes respond, and returns a function that kills it.
func (d *deployment) start() (kill func()) {
	d.t.Helper()

	// The test listens on loopback only, where the server would not insist on this.
	if strings.HasPrefix(d.env["ONCELOG_LISTEN"], "0.0.0.0:") && d.token == "" && !slices.Contains(d.args, "--insecure") {
		d.t.Fatal("a server for other machines needs a token or --insecure")
	}
	address := reserveAddress(d.t)
	d.env["ONCELOG_LISTEN"], d.env["ONCELOG_DISK_RESERVE"] = address, "0"
	d.url = "http://" + strings.Replace(address, "127.0.0.1", "localhost", 1)
	server := d.command(d.args...)
	must(d.t, server.Start())

	kill = func() {
		_ = server.Process.Kill() // it may have been killed before
		_ = server.Wait()
	}
	d.t.Cleanup(kill)

	for _, path := range append([]string{"/livez"}, d.probes...) {
		awaitResponse(d.t, d.url+path, "200 ")
	}
	return kill
}

// client returns what runs commands against the server, once that is ready.
func (d *deployment) client() *serverProcess {
	d.t.Helper()
	awaitResponse(d.t, d.url+"/readyz", "200 ")
	return &serverProcess{tb: d.t, url: d.url, env: []string{"ONCELOG_TOKEN=" + d.token}}
}

func (d *deployment) setSource(topic string) {
	d.t.Helper()
	d.client().oncelog("source", "set", topic, "--preset", "github", "--secret-file", writeTempFile(d.t, "secret"))
	if d.token != "" {
		awaitResponse(d.t, d.url+"/topics", "401 ")
	}
}

// awaitWebhookStored sends a webhook and reads it back. It retries, because a gateway learns of another gateway's
// source with a delay.
func (d *deployment) awaitWebhookStored(topic, id string) {
	d.t.Helper()
	client := d.client()
	waitUntil(d.t, startTimeout, "a webhook is accepted", func() bool {
		return postGitHubHook(d.t, d.url+"/hooks/"+topic, "secret", id) == http.StatusOK
	})
	waitUntil(d.t, startTimeout, "the webhook can be read", func() bool {
		return strings.Contains(client.oncelog("consume", topic), id)
	})
}

// fromCompose returns a service of a Compose file.
func fromCompose(t *testing.T, file, name string) *deployment {
	t.Helper()
	var compose struct {
		Services map[string]struct {
			Command     []string
			Environment map[string]string
			Configs     []struct{ Source, Target string }
		}
		Configs map[string]struct{ Content string }
	}

	must(t, yaml.Load([]byte(deployFile(t, file)), &compose))
	d, service := fromImage(t), compose.Services[name]
	d.args = service.Command
	maps.Copy(d.env, service.Environment)

	for _, config := range service.Configs {
		d.mount(config.Target, []byte(compose.Configs[config.Source].Content))
	}
	return d
}

// fromKubernetes runs the commands at the top of a manifest, and returns some of its pods.
func fromKubernetes(t *testing.T, file string, count int) (pods []*deployment) {
	t.Helper()
	text, _, _ := strings.Cut(deployFile(t, file), "\n---\n")
	operator := newWalkthrough(t, "")
	for _, command := range captures(`^#   ((?:oncelog|openssl) .*)`, text) {
		operator.run(command)
	}

	type probe struct {
		HTTPGet struct{ Path string } `yaml:"httpGet"`
	}

	var workload struct {
		Spec struct {
			Template struct {
				Spec struct {
					Containers []struct {
						Env       []struct{ Name, Value string }
						Readiness probe `yaml:"readinessProbe"`
						Liveness  probe `yaml:"livenessProbe"`
						Mounts    []struct {
							Name string
							Path string `yaml:"mountPath"`
						} `yaml:"volumeMounts"`
					}
				}
			}
		}
	}

	must(t, yaml.Load([]byte(text), &workload))
	container := workload.Spec.Template.Spec.Containers[0]
	for range count {
		d := fromImage(t)
		must(t, os.RemoveAll(d.inside("/tmp"))) // the root is read-only
		d.token = strings.TrimSpace(string(mustReadFile(t, filepath.Join(operator.dir, "token"))))
		d.probes = []string{container.Readiness.HTTPGet.Path, container.Liveness.HTTPGet.Path}

		for _, e := range container.Env {
			d.env[e.Name] = e.Value
		}

		for _, m := range container.Mounts {
			if m.Name != "secrets" {
				must(t, os.MkdirAll(d.inside(m.Path+"/lost+found"), 0o700)) // as on a new volume
				continue
			}
			for _, name := range captures(`--from-file=(\S+)`, text) {
				d.mount(m.Path+"/"+name, mustReadFile(t, filepath.Join(operator.dir, name)))
			}
		}
		pods = append(pods, d)
	}

	return pods
}

// A server that is configured by one of the files in docs/deploy starts, and accepts webhooks after a crash.
func TestDeployedSingleServers(t *testing.T) {
	t.Parallel()
	for file, deploy := range map[string]func(t *testing.T, file string) *deployment{
		"Containerfile": func(t *testing.T, file string) *deployment {
			d := fromImage(t)
			token, err := d.command(strings.Fields(captures(`^#.* oncelog (token create .*)`, deployFile(t, file))[0])...).Output()
			must(t, err)
			d.token = strings.TrimSpace(string(token))
			return d
		},
		"oncelog.service": func(t *testing.T, file string) *deployment {
			unit := deployFile(t, file)
			d := newDeployment(t, captures(`^Environment=(.*)`, unit))
			d.args = strings.Fields(captures(`^ExecStart=oncelog (.*)`, unit)[0])
			must(t, os.MkdirAll(d.inside("/var/lib/"+captures(`^StateDirectory=(.*)`, unit)[0]), 0o700))
			return d
		},
		"kubernetes-single.yaml": func(t *testing.T, file string) *deployment { return fromKubernetes(t, file, 1)[0] },
	} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			d := deploy(t, file)

			kill := d.start()
			d.client().oncelog("topic", "create", "payments")
			d.setSource("payments")

			kill()
			d.start()
			d.awaitWebhookStored("payments", "after-a-crash")
		})
	}
}

// The servers that the files in docs/deploy configure accept webhooks after a takeover.
func TestDeployedWriterAndStandby(t *testing.T) {
	t.Parallel()
	s3 := newMockS3(t)
	service := func(name string) *deployment {
		return fromCompose(t, "compose-bucket.yaml", name).point("ONCELOG_BUCKET_ENDPOINT", s3.endpoint)
	}

	step, writer, standby := service("init"), service("oncelog-1"), service("oncelog-2")
	for _, d := range []*deployment{step, writer, standby} { // the mock's bucket has another name
		d.env["ONCELOG_BUCKET"] = strings.Replace(d.env["ONCELOG_BUCKET"], "s3://oncelog", mockBucket, 1)
		d.args = strings.Fields(strings.Replace(strings.Join(d.args, " "), "s3://oncelog", mockBucket, 1))
	}

	checkTakeover(t, step, writer, standby)
}

// The same holds with the object store that compose-bucket.yaml names.
func TestDeployedObjectStore(t *testing.T) {
	t.Parallel()
	folder := os.Getenv("ONCELOG_TEST_VERSITYGW")
	if folder == "" {
		t.Skip("this needs Versity S3 Gateway: run bash .ci/run compose-bucket")
	}

	endpoint := startComposedObjectStore(t, folder)
	service := func(name string) *deployment {
		return fromCompose(t, "compose-bucket.yaml", name).point("ONCELOG_BUCKET_ENDPOINT", endpoint)
	}

	checkTakeover(t, service("init"), service("oncelog-1"), service("oncelog-2"))
}

// startComposedObjectStore runs the object store of compose-bucket.yaml, whose program is in folder, on another port. It
// returns the store's URL once the file's health check has passed.
func startComposedObjectStore(t *testing.T, folder string) string {
	t.Helper()
	var compose struct {
		Services map[string]struct {
			Entrypoint  []string
			Environment map[string]string
			Healthcheck struct{ Test []string }
		}
	}
	must(t, yaml.Load([]byte(deployFile(t, "compose-bucket.yaml")), &compose))
	store := compose.Services["s3"]

	port := store.Environment["VGW_PORT"]
	if got, want := compose.Services["init"].Environment["ONCELOG_BUCKET_ENDPOINT"], "http://s3"+port; got != want {
		t.Fatalf("the servers use the endpoint %s, want %s", got, want)
	}

	address := reserveAddress(t)
	store.Environment["VGW_PORT"] = address
	store.Environment["PATH"] = folder + ":" + os.Getenv("PATH")
	script := strings.ReplaceAll(store.Entrypoint[2], "/data", t.TempDir())
	cmd := exec.CommandContext(t.Context(), store.Entrypoint[0], store.Entrypoint[1], script)
	for name, value := range store.Environment {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.Stderr = t.Output()
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test's context has killed it

	healthURL := store.Healthcheck.Test[len(store.Healthcheck.Test)-1]
	awaitResponse(t, strings.Replace(healthURL, "127.0.0.1"+port, address, 1), "200 ")
	return "http://" + address
}

// checkTakeover runs the step that initialises the bucket, and then lets the standby replace the killed writer.
func checkTakeover(t *testing.T, step, writer, standby *deployment) {
	t.Helper()
	must(t, step.command(step.args...).Run())
	kill := writer.start()
	writer.client().oncelog("topic", "create", "payments")
	writer.setSource("payments")
	must(t, step.command(step.args...).Run()) // as at the next docker compose up
	kill()
	standby.env["ONCELOG_TAKE_OVER_AFTER"] = "0s"
	standby.start()
	standby.awaitWebhookStored("payments", "after-a-takeover")
}

// The gateways that the files in docs/deploy configure start, and each accepts the webhooks of a source that another
// has set up.
func TestKafkaDeployedGateways(t *testing.T) {
	k := testCluster(t)
	admin := k.startGateway()
	for topic, pair := range map[string][]*deployment{
		"deployed-compose":    {fromCompose(t, "compose.yaml", "oncelog-1"), fromCompose(t, "compose.yaml", "oncelog-2")},
		"deployed-kubernetes": fromKubernetes(t, "kubernetes.yaml", 2),
	} {
		k.createTopics(admin, 1, topic)
		for _, d := range pair {
			d.point("ONCELOG_KAFKA", k.addresses).start()
		}
		pair[0].setSource(topic)
		pair[1].awaitWebhookStored(topic, "at-another-gateway")

		path := "/topics/" + topic + "/export.csv"
		if got := fetchText(pair[1].url + path + "?ticket=" + pair[0].ticket(path)); !strings.Contains(got, "200 partition,") {
			t.Errorf("%s: another gateway's ticket got %s, want 200 and the export", topic, got)
		}
		pair[0].client().oncelog("source", "delete", topic)
	}
	awaitResponse(t, admin.url+"/metrics", "oncelog_cluster_info{") // the alerts know a gateway by it
}

func (d *deployment) ticket(path string) string {
	d.t.Helper()
	r, err := http.NewRequestWithContext(d.t.Context(), http.MethodPost, d.url+"/tickets",
		strings.NewReader(`{"path":"`+path+`"}`))
	must(d.t, err)
	r.Header.Set("Content-Type", "application/json")
	if d.token != "" {
		r.Header.Set("Authorization", "Bearer "+d.token)
	}

	response, err := http.DefaultClient.Do(r)
	must(d.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(d.t, err)
	var ticket openapi.Ticket
	if json.Unmarshal(body, &ticket) != nil || ticket.Ticket == "" {
		d.t.Fatalf("got %s, want a ticket", body)
	}

	return ticket.Ticket
}
