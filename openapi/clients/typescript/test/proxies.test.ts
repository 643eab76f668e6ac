// What a program puts between the client and the server on Node.js: the interceptors of a dispatcher, or a proxy's tunnel.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { execFile } from "node:child_process";
import { once } from "node:events";
import http from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { Client } from "oncelog";
import { harness, startProxy, until, upTo } from "./harness.js";

const { server, topic, values } = harness();

type Options = { headers: Record<string, string> };
type Dispatch = (options: Options, handler: object) => boolean;
interface Agent {
  dispatch: Dispatch;
  compose(interceptor: (next: Dispatch) => Dispatch): Agent;
}

const host = globalThis as unknown as Record<symbol, Agent>;
const globalKey = Symbol.for("undici.globalDispatcher.2");
void Request; // loads undici, which creates the global dispatcher
const original = host[globalKey] as Agent;
const AgentClass = original.constructor as new (options?: object) => Agent;

function install(t: TestContext, agent: Agent): void {
  host[globalKey] = agent;
  t.after(() => Object.assign(host, { [globalKey]: original }));
}

const tenant = new AsyncLocalStorage<string>();
const withTenant = (options: Options): Options => ({ ...options, headers: { ...options.headers, "X-Tenant": String(tenant.getStore()) } });
const intercept = (agent: Agent) => agent.compose((next) => (options, handler) => next(withTenant(options), handler));

const agents: Record<string, () => Agent> = {
  interceptor: () => intercept(new AgentClass()),
  factory: () => new AgentClass({ factory: () => intercept(new AgentClass()) }),
  "factory-with-the-default-name": () => {
    const defaultFactory = () => intercept(new AgentClass());
    return new AgentClass({ factory: defaultFactory });
  },
  // Like undici's own, this class keeps its option `factory` in an inner agent.
  "inner-agent": () => {
    const inner = new AgentClass({ factory: () => intercept(new AgentClass()) });
    const dispatchKey = Object.getOwnPropertySymbols(AgentClass.prototype).find(({ description }) => description === "dispatch") as symbol;
    class EnvHttpProxyAgent extends (Object.getPrototypeOf(AgentClass) as typeof AgentClass) {}
    return Object.assign(new EnvHttpProxyAgent(), { [dispatchKey]: inner.dispatch.bind(inner) });
  },
  subclass: () => {
    const { dispatch } = AgentClass.prototype as Agent;
    class TenantAgent extends AgentClass {}
    TenantAgent.prototype.dispatch = function (options, handler) {
      return dispatch.call(this, withTenant(options), handler);
    };
    return new TenantAgent();
  },
};

for (const [kind, newAgent] of Object.entries(agents)) {
  test(`each append has its caller's credentials from a dispatcher's ${kind}`, async (t) => {
    const [name, strangers] = [await topic(kind), [] as string[]];
    const url = await startProxy(t, server.url, ({ headers, body }, send) => {
      const owners = body.match(/anna|ben/g) ?? [];
      strangers.push(...owners.filter((owner) => owner !== headers.get("X-Tenant")));
      return send();
    });
    install(t, newAgent());
    const log = new Client(url);
    const append = (owner: string) => tenant.run(owner, () => log.append(name, owner));

    for (const _ of upTo(5)) await Promise.all(upTo(20).map((n) => append(n % 2 ? "anna" : "ben")));

    assert.deepEqual([strangers, (await values(name)).length], [[], 100]);
  });
}

test("appends share requests through a program's agent without interceptors", async (t) => {
  const [name, bodies] = [await topic("plain"), [] as string[]];
  const url = await startProxy(t, server.url, ({ path, body }, send) => {
    if (path === "/appends") bodies.push(body);
    return send();
  });
  install(t, new AgentClass({ connections: 4 }));
  const log = new Client(url);

  await until(async () => {
    await Promise.all(upTo(4).map((n) => log.append(name, n)));
    return bodies.some((body) => body.includes("records"));
  });
});

for (const [status, retryable] of [[403, true], [407, false], [503, true]] as const) {
  test(`an error names the ${status} with which a proxy has refused a tunnel`, async (t) => {
    const proxy = http.createServer().on("connect", (_, socket) => socket.end(`HTTP/1.1 ${status} No\r\nContent-Length: 0\r\n\r\n`));
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    t.after(() => proxy.close());
    const env = { PATH: process.env.PATH, NODE_USE_ENV_PROXY: "1", HTTPS_PROXY: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` };
    // The lookup goes through fetch, and appendEach straight to the dispatcher.
    const program = `import { Client } from "oncelog";
      const log = new Client("${server.url.replace("http:", "https:")}", { giveUpAfter: 0 });
      const report = ({ message, retryable, outcome }) => console.log(message.includes("(${status})"), retryable, outcome);
      await log.describeTopic("t").catch(report);
      await log.appendEach("t", [1], { idempotencyKeyFrom: "digest" }).catch(report);`;

    const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { env });

    // The client cannot see whether a proxy agent has tried before.
    assert.equal(stdout, `true ${retryable} ${retryable ? "unknown" : "not-applied"}\n`.repeat(2));
  });
}
