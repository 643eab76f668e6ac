// Shows the OpenAPI document of this server with Swagger UI, and lets it be tried.

import { formsPlugin, replaceProducerID, simplifyForms } from "./docs-forms.js";
import { storedText } from "./storage.js"; // the server has the status page's scripts in the same folder

// The path of the server without the last slash: "", or "/log" behind a proxy.
const root = new URL(".", location.href).pathname.slice(0, -1);

// A path alone would inherit a user name and a password from the page's address, and fetch refuses a URL that has them.
const serverURL = location.origin + root;

// Create first and delete last, so that the examples work from top to bottom.
const methodOrder = ["post", "get", "put", "patch", "delete"];

// These come before all others of their section: they are what a newcomer looks for.
const mainPath = ["allocateProducer", "claimProducer", "appendBatch", "appendOneRecord", "readTopic", "takeSnapshots", "putTopic", "putSource", "receiveWebhook", "putPush"];

function rank(operation) {
  const at = mainPath.indexOf(operation.getIn(["operation", "operationId"]));
  return at < 0 ? mainPath.length : at;
}

function byUse(a, b) {
  return rank(a) - rank(b) || methodOrder.indexOf(a.get("method")) - methodOrder.indexOf(b.get("method"));
}

// Swagger UI shows an answer when it has ended. The event stream never ends.
const endless = new Set(["/events"]);

function oncelog() {
  return {
    statePlugins: {
      spec: {
        wrapSelectors: {
          allowTryItOutFor: (original, system) => (state, path, method) =>
            !endless.has(path) && original(state, path, method),
        },
      },
    },
  };
}

// Swagger UI uses dark colours if the document has a class. theme.js reports when the theme changes.
const dark = matchMedia("(prefers-color-scheme: dark)");

function paint() {
  const theme = document.documentElement.dataset.theme;
  document.documentElement.classList.toggle("dark-mode", theme ? theme === "dark" : dark.matches);
}

document.addEventListener("themechange", paint);
paint();

// The examples must work on any server. So they use a topic of their own, and the last producer id and snapshot
// that this page has asked for. All are kept until the tab is closed.
const storedTopic = storedText("sessionStorage", `oncelog.docs.topic${root}`);
const storedID = storedText("sessionStorage", `oncelog.docs.pid${root}`);
const storedSnapshot = storedText("sessionStorage", `oncelog.docs.snapshot${root}`);
const topic = storedTopic.get() || `docs-${crypto.getRandomValues(new Uint32Array(1))[0].toString(36)}`;
storedTopic.set(topic);
let spec;

// The tour's first step creates that topic, but a reader may begin with any example that writes to it. This happens
// only once, so that a topic which the reader has deleted stays deleted.
const storedHasTopic = storedText("sessionStorage", `oncelog.docs.created${root}`);
const topicURL = `${serverURL}/topics/${topic}`;

async function createTopicFor(request) {
  const writesToTopic = ["POST", "PUT"].includes(request.method) && request.url.startsWith(`${topicURL}/`);
  if (writesToTopic && storedHasTopic.get() === "") {
    const authorization = new Headers(request.headers).get("Authorization");
    // If this fails, the example's own response says what is wrong.
    await fetch(topicURL, { method: "PUT", headers: authorization === null ? {} : { authorization } }).then(noteTopic, () => {});
  }
  return request;
}

function noteTopic(response) {
  if (response.ok && response.url === topicURL) {
    storedHasTopic.set("true");
  }
}

function useProducerID(pid) {
  storedID.set(String(pid));
  use(pid);
  document.getElementById("producer").textContent = `The examples use yours, ${pid}.`;
}

function use(pid, part = spec) {
  for (const [name, value] of Object.entries(part)) {
    if (name === "pid" && typeof value === "number") {
      part.pid = pid;
    } else if (typeof value === "object" && value !== null) {
      if (value.in === "path" && ["pid", "producer"].includes(value.name) && /^\d+$/.test(value.example)) {
        value.example = pid;
      }
      use(pid, value);
    }
  }
}

// A snapshot is named by its topic, partition and offset.
function useSnapshot(snapshot) {
  storedSnapshot.set(JSON.stringify(snapshot));
  const operations = Object.entries(spec.paths).filter(([path]) => path.startsWith("/snapshots/")).flatMap(([, methods]) => Object.values(methods));
  for (const parameter of operations.flatMap((operation) => operation.parameters).filter((p) => p.in === "path")) {
    parameter.example = snapshot[parameter.name];
  }
}

async function show() {
  spec = JSON.parse((await (await fetch(`${serverURL}/openapi-3.0.json`)).text()).replaceAll('"orders"', JSON.stringify(topic)));
  spec.servers[0].url = serverURL; // even if the proxy does not tell the server its prefix
  // Swagger UI fills in only the examples of parameters, and the document gives optional ones none.
  spec.paths["/topics/{topic}/records"].post.parameters.find((p) => p.name === "Idempotency-Key").example = "order-17";
  simplifyForms(spec);
  document.getElementById("topic").textContent = topic;
  if (storedID.get() !== "") {
    useProducerID(Number(storedID.get()));
  }
  if (storedSnapshot.get() !== "") {
    useSnapshot(JSON.parse(storedSnapshot.get()));
  }
  const ui = SwaggerUIBundle({
    spec,
    dom_id: "#operations",
    presets: [SwaggerUIBundle.presets.apis],
    plugins: [oncelog, formsPlugin],
    layout: "BaseLayout",
    validatorUrl: null, // by default it asks a server elsewhere
    queryConfigEnabled: false, // a link must not make this page show another document
    deepLinking: true,
    docExpansion: "list",
    operationsSorter: byUse,
    defaultModelsExpandDepth: -1, // the schemas are shown with the operations
    syntaxHighlight: { activated: false },
    showMutatedRequest: false,
    requestInterceptor: createTopicFor,
    responseInterceptor(response) {
      noteTopic(response);
      if (response.status === 201 && new URL(response.url).pathname === `${root}/producers`) {
        const old = Number(storedID.get()); // without one, the examples have 0
        useProducerID(response.obj.pid);
        ui.specActions.updateJsonSpec(structuredClone(spec));
        replaceProducerID(ui, spec, old, response.obj.pid);
      }
      if (response.status === 201 && new URL(response.url).pathname === `${root}/snapshots`) {
        // Only the page's own topic will do, or the example of a deletion would remove somebody else's snapshot.
        const own = response.obj.items.find((snapshot) => snapshot.topic === topic);
        if (own !== undefined) {
          useSnapshot(own);
          ui.specActions.updateJsonSpec(structuredClone(spec));
        }
      }
      return response;
    },
  });
  // Swagger UI reads the fragment only at the start.
  addEventListener("hashchange", () => {
    ui.getSystem().layoutActions.parseDeepLinkHash(location.hash);
    requestAnimationFrame(() => document.getElementById(`operations-${location.hash.slice(2).replace("/", "-")}`)?.scrollIntoView());
  });
}

show();
