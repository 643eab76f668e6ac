package endtoend

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// secureCluster is the broker of ".ci/kafka secure". Its plain port allows everything.
type secureCluster struct {
	*cluster
	admin *kadm.Client
	name  string // of this test's user, and the start of the names of its topics
}

func testSecureCluster(t *testing.T) *secureCluster {
	t.Helper()
	if _, err := os.Stat(filepath.Join(os.Getenv("ONCELOG_TEST_KAFKA_DIR"), "sasl")); err != nil {
		t.Skip("this needs a broker with logins and rights: run .ci/kafka-secure")
	}
	k := testCluster(t)
	return &secureCluster{k, kadm.NewClient(k.client), fmt.Sprintf("test%x", rand.Uint64())}
}

// portFlags returns the flags for the port "sasl" or "tls", followed by more.
func (k *secureCluster) portFlags(port string, more ...string) []string {
	k.t.Helper()
	address, err := os.ReadFile(filepath.Join(k.dir, port))
	if err != nil {
		k.t.Fatal(err)
	}
	return append([]string{"--kafka", strings.TrimSpace(string(address)), "--kafka-ca", filepath.Join(k.dir, "ca.pem")}, more...)
}

// saveFile replaces a file atomically, and returns its path. A relative path is put in a new temporary directory.
func (k *secureCluster) saveFile(path, text string) string {
	k.t.Helper()
	if !filepath.IsAbs(path) {
		path = filepath.Join(k.t.TempDir(), path)
	}
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		k.t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		k.t.Fatal(err)
	}
	return path
}

// passwordFlags returns the flags of a login. The password file has a byte order mark and CRLF, as Notepad saves it.
func (k *secureCluster) passwordFlags(user, password string, more ...string) []string {
	k.t.Helper()
	file := k.saveFile("password", "\xef\xbb\xbf"+password+"\r\n\r\n")
	return k.portFlags("sasl", append(more, "--kafka-user", user, "--kafka-password-file", file)...)
}

// addUser is like addUserWithoutRights, but grants what a gateway needs to start.
func (k *secureCluster) addUser(mechanism kadm.ScramMechanism) []string {
	k.t.Helper()
	k.grantSettingsTopic(k.name)
	return k.addUserWithoutRights(mechanism)
}

func (k *secureCluster) grantSettingsTopic(user string) {
	k.t.Helper()
	k.grant(user, literalACLs().Topics("__oncelog-settings"), kadm.OpRead, kadm.OpWrite, kadm.OpCreate)
}

// addUserWithoutRights gives this test's user a password for one mechanism, and returns the flags of its login.
func (k *secureCluster) addUserWithoutRights(mechanism kadm.ScramMechanism) []string {
	k.t.Helper()
	done, err := k.admin.AlterUserSCRAMs(k.t.Context(), nil, []kadm.UpsertSCRAM{{
		User: k.name, Mechanism: mechanism, Iterations: 4096, Password: "secret",
	}})
	if err != nil || !done.Ok() {
		k.t.Fatal(err, done.Error())
	}
	k.addTopic(k.name+"-later", nil) // the broker applies changes in order, so it then has the user too
	return k.passwordFlags(k.name, "secret")
}

// addTopic creates a topic with one partition, waits until the broker has it, and returns its URL path.
func (k *secureCluster) addTopic(name string, settings map[string]*string) string {
	k.t.Helper()
	if _, err := k.admin.CreateTopic(k.t.Context(), 1, 1, settings, name); err != nil {
		k.t.Fatal(err)
	}
	eventually(k.t, func() error {
		if all := k.partitions(name); len(all) == 0 || all[0].Leader < 0 {
			return fmt.Errorf("topic %s has no leader", name)
		}
		return nil
	})
	return "/topics/" + name
}

// grant allows operations to a user, and waits until the broker knows that.
func (k *secureCluster) grant(user string, on *kadm.ACLBuilder, operations ...kadm.ACLOperation) {
	k.t.Helper()
	results, err := k.admin.CreateACLs(k.t.Context(), on.Allow("User:"+user).Operations(operations...))
	for i := 0; err == nil && i < len(results); i++ {
		err = results[i].Err
	}
	if err != nil {
		k.t.Fatal(err)
	}
	k.addTopic(fmt.Sprintf("later%x", rand.Uint64()), nil)
}

func prefixedACLs() *kadm.ACLBuilder {
	return kadm.NewACLs().ResourcePatternType(kadm.ACLPatternPrefixed)
}

func literalACLs() *kadm.ACLBuilder {
	return kadm.NewACLs().ResourcePatternType(kadm.ACLPatternLiteral)
}

// kafkaCall is a request as "METHOD PATH BODY", with the status and a text that its response must have.
type kafkaCall struct {
	request, key string
	status       int
	contains     string
}

// check sends the request and compares the response. It retries while the gateway is not ready, because on a busy
// machine the gateway can briefly lose its connection to the broker.
func (c kafkaCall) check(g *serverProcess) error {
	for deadline := time.Now().Add(startTimeout); ; time.Sleep(50 * time.Millisecond) {
		err := c.checkOnce(g)
		if err == nil || !strings.Contains(err.Error(), "/problems/not-ready") || time.Now().After(deadline) {
			return err
		}
	}
}

func (c kafkaCall) checkOnce(g *serverProcess) error {
	parts := append(strings.SplitN(c.request, " ", 3), "")
	r, err := http.NewRequestWithContext(g.tb.Context(), parts[0], g.url+parts[1], strings.NewReader(parts[2]))
	if err != nil {
		return err
	}

	r.Header.Set("Content-Type", "application/json")
	if c.key != "" {
		r.Header.Set("Idempotency-Key", c.key)
	}

	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	unescaped := strings.ReplaceAll(string(body), `\"`, `"`)
	if resp.StatusCode != c.status || !strings.Contains(unescaped, c.contains) {
		return fmt.Errorf("%.200s: got %d %.500s, want %d with %s", c.request, resp.StatusCode, body, c.status, c.contains)
	}
	return nil
}

func (g *serverProcess) checkKafkaCalls(calls ...kafkaCall) {
	g.tb.Helper()
	for _, c := range calls {
		if err := c.check(g); err != nil {
			g.tb.Error(err)
		}
	}
}

// The rights are those that Kafka's own tool grants to producers and consumers.
func TestSecureKafkaUsualRights(t *testing.T) {
	t.Parallel()
	k := testSecureCluster(t)
	k.tool("", "AclCommand", "--bootstrap-server", k.addresses, "--add", "--allow-principal", "User:"+k.name,
		"--producer", "--consumer", "--topic", k.name, "--topic", "__oncelog-settings", "--group", k.name,
		"--resource-pattern-type", "prefixed")
	topic := k.addTopic(k.name, nil)
	stamped := k.addTopic(k.name+"-stamped", map[string]*string{"message.timestamp.type": new("LogAppendTime")})
	roomy := k.addTopic(k.name+"-roomy", map[string]*string{"max.message.bytes": new("4000000")})

	g := newServerProcess(t, k.addUserWithoutRights(kadm.ScramSha512)...)

	// This gateway may not read a topic's size limit, so the broker checks it, after compression.
	incompressible := make([]byte, 3<<19)
	_, _ = rand.NewChaCha8([32]byte{}).Read(incompressible)
	large := ` {"records":[{"valueText":"` + base64.StdEncoding.EncodeToString(incompressible) + `"},{"value":1}]}`

	g.checkKafkaCalls(
		kafkaCall{"POST " + topic + `/records {"n":1}`, "a", 200, `"duplicate":false`},
		kafkaCall{"POST " + topic + `/records {"n":1}`, "a", 200, `"duplicate":true`},
		kafkaCall{"POST " + topic + `/records {"n":2}`, "a", 422, "key-reused"},
		kafkaCall{"POST " + stamped + `/records {"n":1}`, "a", 200, `"duplicate":false`},
		kafkaCall{"POST " + roomy + "/partitions/0/batches" + large, "a", 200, `"duplicate":false`},
		kafkaCall{"POST " + topic + "/partitions/0/batches" + large, "b", 413, "too-large"},
		kafkaCall{"GET " + topic + "/records", "", 200, `{"n":1}`},
		kafkaCall{"GET " + topic, "", 200, `"idempotencyMs":86400000`},
		kafkaCall{"GET " + topic, "", 200, `"retentionMs":604800000`},
		kafkaCall{"GET /topics?totals=true", "", 200, `"totals"`},
		kafkaCall{"GET " + topic + "/partitions", "", 200, `"nextOffset":1`},
		kafkaCall{"GET " + topic + "/consumers", "", 200, `"items"`},
		kafkaCall{"GET /producers", "", 200, `"items"`},
		kafkaCall{"PUT " + topic + "-new", "", 201, k.name},
	)

	produce := exec.CommandContext(t.Context(), "oncelog", "produce", k.name+"-new", "--url", g.url)
	produce.Stdin = strings.NewReader("one\ntwo\n")
	if out, err := produce.CombinedOutput(); err != nil {
		t.Fatalf("produce failed: %v\n%s", err, out)
	}
	if got := g.oncelog("consume", k.name+"-new"); got != "one\ntwo\n" {
		t.Errorf("consume printed %q, want the two lines that were produced", got)
	}
	if log := g.logs.tail(10_000); strings.Count(log, "assumed to be Kafka's defaults") != 1 ||
		strings.Contains(log, "can cause lost") {
		t.Errorf("want exactly one warning about assumed settings and none about lost records, got:\n%s", log)
	}
}

// With Describe on the cluster, Kafka lists the groups of other applications too.
func TestSecureKafkaSkipsGroupsThatItMayNotRead(t *testing.T) {
	t.Parallel()
	k := testSecureCluster(t)
	topic := k.addTopic(k.name, nil)
	k.grant(k.name, literalACLs().Clusters(), kadm.OpDescribe)
	k.grant(k.name, literalACLs().Topics(k.name).Groups(k.name+"-ours"), kadm.OpRead)

	offsets := kadm.Offsets{}
	offsets.AddOffset(k.name, 0, 0, -1)
	for _, group := range []string{k.name + "-ours", k.name + "-theirs"} {
		eventually(t, func() error { return k.admin.CommitAllOffsets(t.Context(), group, offsets) })
	}

	newServerProcess(t, k.addUser(kadm.ScramSha512)...).checkKafkaCalls(
		kafkaCall{"GET " + topic + "/consumers", "", 200, k.name + "-ours"},
		kafkaCall{"GET /topics?totals=true", "", 200, `"totals"`},
		kafkaCall{"GET /findings?check=true", "", 200, ""},
		kafkaCall{"GET " + topic + "/consumers/" + k.name + "-theirs", "", 403, "forbidden"},
	)
}

// Each feature names the rights that it lacks, one after the other, and works with those in docs/cluster.md.
func TestSecureKafkaNamesMissingRights(t *testing.T) {
	t.Parallel()
	k := testSecureCluster(t)
	topic := k.addTopic(k.name, nil)
	g := newServerProcess(t, k.addUser(kadm.ScramSha512)...)
	// needs checks that a call is refused for lack of a right, and then grants an operation.
	needs := func(c kafkaCall, right string, on *kadm.ACLBuilder, operation kadm.ACLOperation) {
		t.Helper()
		if err := (kafkaCall{c.request, c.key, 403, "lacks the right " + right}).check(g); err != nil {
			t.Fatal(err)
		}
		k.grant(k.name, on, operation)
	}
	onTopic := func(c kafkaCall, name string, operation kadm.ACLOperation) {
		t.Helper()
		needs(c, fmt.Sprintf("%s on topic %q", name, k.name), literalACLs().Topics(k.name), operation)
	}

	c := kafkaCall{"POST " + topic + "/records 1", "a", 200, `"duplicate":false`}
	onTopic(c, "Describe", kadm.OpDescribe)
	k.grant(k.name, literalACLs().Topics(k.name+"-later"), kadm.OpWrite)
	onTopic(c, "Write", kadm.OpWrite)
	g.checkKafkaCalls(c,
		kafkaCall{c.request, c.key, 200, `"duplicate":true`},
		kafkaCall{c.request + "0", c.key, 200, `"uncompared":1`},
	)

	c = kafkaCall{"GET " + topic + "/records", "", 200, `"value":1`}
	onTopic(c, "Read", kadm.OpRead)
	g.checkKafkaCalls(c)

	c = kafkaCall{"POST " + topic + "/consumers/" + k.name + `/claim {"member":"m"}`, "", 200, `"generation"`}
	needs(c, `Describe on group "`+k.name, literalACLs().Groups(k.name), kadm.OpDescribe)
	needs(c, `Write on transactional id "oncelog-consumer-`, prefixedACLs().TransactionalIDs("oncelog-consumer-"), kadm.OpWrite)
	needs(c, `Read on group "`+k.name, literalACLs().Groups(k.name), kadm.OpRead)
	g.checkKafkaCalls(c)

	c = kafkaCall{"DELETE " + topic + "/consumers/" + k.name, "", 204, ""}
	needs(c, `Delete on group "`+k.name, literalACLs().Groups(k.name), kadm.OpDelete)
	g.checkKafkaCalls(c)

	c = kafkaCall{`POST /transactions {"appends":[{"topic":"` + k.name + `","partition":0,"records":[{"value":2}]},` +
		`{"topic":"` + k.name + `-later","partition":0,"records":[{"value":3}]}]}`, "b", 200, `"baseOffset"`}
	needs(c, `Write on transactional id "oncelog-key-`, prefixedACLs().TransactionalIDs("oncelog-key-"), kadm.OpWrite)
	needs(c, `Describe on group "oncelog-key-`, prefixedACLs().Groups("oncelog-key-"), kadm.OpRead)
	needs(c, `Read on topic "`+k.name+`-later"`, literalACLs().Topics(k.name+"-later"), kadm.OpRead)
	g.checkKafkaCalls(c)

	c = kafkaCall{"PUT /producers/" + k.name, "", 201, `"epoch":0`}
	needs(c, `Describe on group "oncelog-name-`, prefixedACLs().Groups("oncelog-name-"), kadm.OpRead)
	needs(c, `Write on transactional id "oncelog-name-`, prefixedACLs().TransactionalIDs("oncelog-name-"), kadm.OpWrite)
	needs(c, `Read on topic "__consumer_offsets"`, literalACLs().Topics("__consumer_offsets"), kadm.OpRead)
	g.checkKafkaCalls(c)

	c = kafkaCall{"PATCH " + topic + ` {"retentionMs":-1,"partitions":2}`, "", 200, `"partitions":2`}
	onTopic(c, "DescribeConfigs", kadm.OpDescribeConfigs)
	onTopic(c, "AlterConfigs", kadm.OpAlterConfigs)
	onTopic(c, "Alter", kadm.OpAlter)
	g.checkKafkaCalls(c)

	c = kafkaCall{"DELETE " + topic + "/partitions/0/records?before=1", "", 200, ""}
	onTopic(kafkaCall{request: c.request}, "Delete", kadm.OpDescribe)
	onTopic(kafkaCall{request: "DELETE " + topic}, "Delete", kadm.OpDelete)
	g.checkKafkaCalls(c, kafkaCall{"DELETE " + topic, "", 204, ""})

	c = kafkaCall{"PUT " + topic, "", 201, ""}
	onTopic(c, "Create", kadm.OpCreate)
	g.checkKafkaCalls(c)

	eventually(t, func() error { // the log leaves out refusals while there are many
		g.checkKafkaCalls(kafkaCall{"GET /topics/foreign", "", 403, ""})
		if !strings.Contains(g.logs.tail(100), `lacks the right Describe on topic \"foreign`) {
			return errors.New("the log does not name the missing right")
		}
		return nil
	})
}

// failToServe runs a gateway that must exit by itself, and returns its output.
func failToServe(t *testing.T, flags ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()

	out, err := exec.CommandContext(ctx, "oncelog",
		append([]string{"serve", "--data", t.TempDir(), "--listen", "127.0.0.1:0"}, flags...)...).CombinedOutput()
	if err == nil || ctx.Err() != nil {
		t.Fatalf("serve = %v, want a prompt failure; output:\n%s", err, out)
	}
	return string(out)
}

// This test is not parallel, so that no other gateway has created the topic of settings.
func TestSecureKafkaGatewayNeedsTheSettingsTopicUnlessItOnlyReads(t *testing.T) {
	k := testSecureCluster(t)
	_, _ = k.admin.DeleteTopic(t.Context(), "__oncelog-settings") // if there is one
	login := k.addUserWithoutRights(kadm.ScramSha512)
	topic := k.addTopic(k.name, nil)
	k.grant(k.name, literalACLs().Topics(k.name), kadm.OpRead, kadm.OpWrite)

	reader := newServerProcess(t, append(login, "--kafka-read-only")...)
	reader.checkKafkaCalls(kafkaCall{"POST " + topic + "/records 1", "a", 403, "--kafka-read-only"})

	var refusal string
	for _, missing := range []kadm.ACLOperation{kadm.OpRead, kadm.OpWrite, kadm.OpCreate} {
		refusal = failToServe(t, login...)
		if want := "lacks the right " + missing.String(); !strings.Contains(strings.ToUpper(refusal), strings.ToUpper(want)) {
			t.Fatalf("serve printed %q, want %q", refusal, want)
		}
		if missing != kadm.OpCreate {
			k.grant(k.name, literalACLs().Topics("__oncelog-settings"), missing)
		}
	}

	// Run the printed command as an admin, at the port that allows everything.
	arguments := regexp.MustCompile(`kafka-acls.sh --bootstrap-server \S+ (.*--topic __oncelog-settings)`).FindStringSubmatch(refusal)
	k.tool("", "AclCommand", append(strings.Fields(arguments[1]), "--bootstrap-server", k.addresses)...)
	k.addTopic(k.name+"-granted", nil)

	g := newServerProcess(t, append(login, "--secret-key-file", k.saveFile("key", strings.Repeat("k", 32)))...)
	g.checkKafkaCalls(
		kafkaCall{"POST " + topic + "/records 1", "a", 200, `"offset":0`},
		kafkaCall{"PUT " + topic + `/source {"preset":"github","secrets":["a long enough secret"]}`, "", 201, `"secretCount":1`},
		kafkaCall{"GET /hooks/" + k.name, "", 200, ""},
		kafkaCall{"GET /topics/__oncelog-settings/records", "", 404, "unknown-topic"},
	)
	reader.checkKafkaCalls(kafkaCall{"GET " + topic + "/records", "", 200, `"value":1`})
	g.checkKafkaCalls(kafkaCall{"DELETE " + topic + "/source", "", 204, ""})
}

// startGatewayAsUser starts a gateway with the flags, and checks that it can append with the rights of user.
func (k *secureCluster) startGatewayAsUser(user string, flags []string) *serverProcess {
	k.t.Helper()
	topic := k.addTopic(k.name, nil)
	k.grant(user, literalACLs().Topics(k.name), kadm.OpWrite)
	k.grantSettingsTopic(user)
	g := newServerProcess(k.t, flags...)
	g.checkKafkaCalls(kafkaCall{"POST " + topic + "/records 1", "a", 200, `"offset":0`})
	return g
}

// A gateway logs in with SCRAM, PLAIN or a client certificate.
func TestSecureKafkaLogins(t *testing.T) {
	t.Parallel()
	for name, login := range map[string]func(*secureCluster) (user string, flags []string){
		"only SCRAM-SHA-256": func(k *secureCluster) (string, []string) { return k.name, k.addUser(kadm.ScramSha256) },
		"only PLAIN":         func(k *secureCluster) (string, []string) { return "plain", k.passwordFlags("plain", "secret") },
		"chosen": func(k *secureCluster) (string, []string) {
			return k.name, append(k.addUser(kadm.ScramSha256), "--kafka-sasl", "scram-sha-256")
		},
		"certificate": func(k *secureCluster) (string, []string) {
			return "CN=client", k.portFlags("tls", "--kafka-cert", filepath.Join(k.dir, "client.pem"), "--kafka-key",
				filepath.Join(k.dir, "client.key"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := testSecureCluster(t)
			k.startGatewayAsUser(login(k))
		})
	}
}

// A gateway that cannot log in exits at once, and says why.
func TestSecureKafkaRejectedLogins(t *testing.T) {
	t.Parallel()
	k := testSecureCluster(t)
	for want, flags := range map[string][]string{
		"PLAIN: SASL_AUTHENTICATION_FAILED":         k.passwordFlags("plain", "wrong"),
		"SCRAM-SHA-512: SASL_AUTHENTICATION_FAILED": k.passwordFlags("plain", "secret", "--kafka-sasl", "SCRAM-SHA-512"),
		"OAUTHBEARER: SASL_AUTHENTICATION_FAILED": k.portFlags("sasl", "--kafka-token-file",
			k.saveFile("token", unsignedToken("x", -time.Hour))),
		"begins or ends with a space": k.passwordFlags("plain", "secret "),
		"no SASL login at this port": {
			"--kafka", k.addresses, "--kafka-user", "plain", "--kafka-password-file", k.saveFile("password", "secret"),
		},
	} {
		if out := failToServe(t, flags...); !strings.Contains(out, want) {
			t.Errorf("serve printed %q, want %q", out, want)
		}
	}
}

// unsignedToken returns a JSON Web Token that expires after a time.
func unsignedToken(user string, lifetime time.Duration) string {
	claims := fmt.Appendf(nil, `{"sub":%q,"exp":%d}`, user, time.Now().Add(lifetime).Unix())
	return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + base64.RawURLEncoding.EncodeToString(claims) + ".\n"
}

// The broker ends sessions after three seconds, so the gateway has to read the file again.
func TestSecureKafkaTokenIsReadAgain(t *testing.T) {
	t.Parallel()
	k := testSecureCluster(t)
	file := k.saveFile("token", unsignedToken(k.name, time.Hour))
	g := k.startGatewayAsUser(k.name, k.portFlags("sasl", "--kafka-token-file", file))

	k.saveFile(file, unsignedToken(k.name, -time.Hour))
	eventually(t, func() error { return kafkaCall{"GET /readyz", "", 503, ""}.check(g) })

	k.saveFile(file, unsignedToken(k.name, time.Hour))
	eventually(t, func() error {
		return kafkaCall{"POST /topics/" + k.name + "/records 2", "b", 200, `"offset":1`}.check(g)
	})
}
