"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.isPlainDispatcher = isPlainDispatcher;
/** The agents that Node.js installs, without and with NODE_USE_ENV_PROXY, and the one for a fixed proxy. */
const plainAgents = ["Agent", "EnvHttpProxyAgent", "ProxyAgent"];
/** The last result, because each append asks. A program may replace the method `dispatch` at any time. */
let last;
function isPlainDispatcher(dispatcher) {
    const { dispatch } = dispatcher;
    if (last?.dispatcher !== dispatcher || last.dispatch !== dispatch) {
        last = { dispatcher, dispatch, isPlain: isUnchangedAgent(dispatcher) && !hasOwnFactory(dispatcher) };
    }
    return last.isPlain;
}
/** `compose` returns a Proxy that differs from its agent only in `dispatch`. Undici's agents inherit that method from their base class. */
function isUnchangedAgent(dispatcher) {
    const agentClass = dispatcher.constructor;
    return plainAgents.includes(agentClass?.name) && dispatcher.dispatch === Object.getPrototypeOf(agentClass).prototype?.dispatch;
}
/** An agent's option `factory` makes the dispatcher for each origin, and may give that interceptors. */
function hasOwnFactory(dispatcher) {
    const field = Object.getOwnPropertySymbols(dispatcher).find(({ description }) => description === "factory");
    return field !== undefined && Reflect.get(dispatcher, field)?.name !== "defaultFactory";
}
