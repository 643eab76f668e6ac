"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.isPlainDispatcher = isPlainDispatcher;
/** The last result, because each append asks. A program may replace the method `dispatch` at any time. */
let last;
function isPlainDispatcher(dispatcher) {
    const { dispatch } = dispatcher;
    if (last?.dispatcher !== dispatcher || last.dispatch !== dispatch) {
        last = { dispatcher, dispatch, isPlain: isUnchangedAgent(dispatcher) && hasDefaultFactory(dispatcher) };
    }
    return last.isPlain;
}
/** `compose` returns a Proxy that differs from its agent only in `dispatch`. An agent inherits that method from its base class. */
function isUnchangedAgent(dispatcher) {
    const agentClass = dispatcher.constructor;
    if (agentClass?.name !== "Agent")
        return false;
    const baseClass = Object.getPrototypeOf(agentClass);
    return baseClass.name === "DispatcherBase" && dispatcher.dispatch === baseClass.prototype.dispatch;
}
/** An agent's option `factory` makes the dispatcher for each origin, and may give that interceptors. */
function hasDefaultFactory(agent) {
    const field = Object.getOwnPropertySymbols(agent).find(({ description }) => description === "factory");
    if (field === undefined)
        return false;
    const agentWithoutOptions = Reflect.construct(agent.constructor, []); // it opens no connection
    return Reflect.get(agent, field) === Reflect.get(agentWithoutOptions, field);
}
