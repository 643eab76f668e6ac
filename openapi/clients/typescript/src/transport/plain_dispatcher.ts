// Tells whether the dispatcher behind the fetch of Node.js runs any code of the program.
//
// An interceptor can add each caller's credentials to a request, just as a replaced fetch can. Undici has no API that lists
// interceptors, so this file recognises its unchanged `Agent` instead. Any other dispatcher counts as the program's, which is always
// safe. That includes the agents for proxies, which hide the functions that a program has given them.
import type { Dispatcher } from "./http1.js";

/** The last result, because each append asks. A program may replace the method `dispatch` at any time. */
let last: { dispatcher: Dispatcher; dispatch: unknown; isPlain: boolean } | undefined;

export function isPlainDispatcher(dispatcher: Dispatcher): boolean {
  const { dispatch } = dispatcher;
  if (last?.dispatcher !== dispatcher || last.dispatch !== dispatch) {
    last = { dispatcher, dispatch, isPlain: isUnchangedAgent(dispatcher) && hasDefaultFactory(dispatcher) };
  }
  return last.isPlain;
}

/** `compose` returns a Proxy that differs from its agent only in `dispatch`. An agent inherits that method from its base class. */
function isUnchangedAgent(dispatcher: Dispatcher): boolean {
  const agentClass = dispatcher.constructor;
  if (agentClass?.name !== "Agent") return false;

  const baseClass = Object.getPrototypeOf(agentClass);
  return baseClass.name === "DispatcherBase" && dispatcher.dispatch === baseClass.prototype.dispatch;
}

/** An agent's option `factory` makes the dispatcher for each origin, and may give that interceptors. */
function hasDefaultFactory(agent: Dispatcher): boolean {
  const field = Object.getOwnPropertySymbols(agent).find(({ description }) => description === "factory");
  if (field === undefined) return false;

  const agentWithoutOptions: object = Reflect.construct(agent.constructor, []); // it opens no connection
  return Reflect.get(agent, field) === Reflect.get(agentWithoutOptions, field);
}
