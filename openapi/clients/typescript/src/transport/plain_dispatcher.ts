// Tells whether the dispatcher behind the fetch of Node.js runs any code of the program.
//
// An interceptor can add each caller's credentials to a request, just as a replaced fetch can. Undici has no API that lists
// interceptors, so this file recognises its own agents instead. Any other dispatcher counts as the program's, which is always safe.
import type { Dispatcher } from "./http1.js";

/** The agents that Node.js installs, without and with NODE_USE_ENV_PROXY, and the one for a fixed proxy. */
const plainAgents = ["Agent", "EnvHttpProxyAgent", "ProxyAgent"];

/** The last result, because each append asks. A program may replace the method `dispatch` at any time. */
let last: { dispatcher: Dispatcher; dispatch: unknown; isPlain: boolean } | undefined;

export function isPlainDispatcher(dispatcher: Dispatcher): boolean {
  const { dispatch } = dispatcher;
  if (last?.dispatcher !== dispatcher || last.dispatch !== dispatch) {
    last = { dispatcher, dispatch, isPlain: isUnchangedAgent(dispatcher) && !hasOwnFactory(dispatcher) };
  }
  return last.isPlain;
}

/** `compose` returns a Proxy that differs from its agent only in `dispatch`. Undici's agents inherit that method from their base class. */
function isUnchangedAgent(dispatcher: Dispatcher): boolean {
  const agentClass = dispatcher.constructor;
  return plainAgents.includes(agentClass?.name) && dispatcher.dispatch === Object.getPrototypeOf(agentClass).prototype?.dispatch;
}

/** An agent's option `factory` makes the dispatcher for each origin, and may give that interceptors. */
function hasOwnFactory(dispatcher: Dispatcher): boolean {
  const field = Object.getOwnPropertySymbols(dispatcher).find(({ description }) => description === "factory");
  return field !== undefined && Reflect.get(dispatcher, field)?.name !== "defaultFactory";
}
