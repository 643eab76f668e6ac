// Refuses a generator function as a worker's handler or as the function of a transaction. Calling a generator function runs none of
// its body, so the call would look like a success although it has done nothing.
import { HandlerMistake } from "./errors.js";
const advice = "the client does not iterate over it, so use a function without yield (in a transaction, call tx.send)";
/**
 * Throws for a generator function, which `subject` names. Checking only the result would miss one that throws while it
 * destructures its parameters.
 */
export function refuseGeneratorFunction(callback, subject) {
    if (Object.prototype.toString.call(callback).endsWith("GeneratorFunction]"))
        throw new HandlerMistake(`${subject} is a generator function; ${advice}`);
}
/**
 * Throws if a function has returned a generator, as a wrapper of a generator function does. It looks for a generator's methods,
 * because compilers for older targets replace generators with plain objects. Other iterators and streams lack `throw`.
 */
export function refuseReturnedGenerator(returned, subject) {
    if (typeof returned !== "object" || returned === null)
        return;
    const hasMethod = (name) => name in returned && typeof Reflect.get(returned, name) === "function";
    if (["next", "throw", "return"].every(hasMethod))
        throw new HandlerMistake(`${subject} has returned a generator; ${advice}`);
}
