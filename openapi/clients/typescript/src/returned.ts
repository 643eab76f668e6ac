// What handlers and the functions of transactions return. The client ignores it, so some values show that work is being lost.
import { refuseReturnedGenerator } from "./generators.js";
import { kindOf, warnOnce } from "./slips.js";

/** Throws or warns if a function has returned although its work has failed, or is not finished. `subject` names it. */
export function checkReturned(returned: unknown, subject: string): void {
  if (typeof returned !== "object" || returned === null) return;
  refuseReturnedGenerator(returned, subject);

  if (returned instanceof Error || kindOf(returned) === "Error") {
    warnOnce(`${subject} has returned an error, which counts as a success; throw it instead`);
  } else if (Array.isArray(returned) && returned.some((item) => kindOf(item) === "Promise")) {
    warnOnce(`${subject} has returned a list of promises, which counts as a success before they end; return Promise.all of the list`);
  }
}

/** How many results a handler that takes the transaction may return before it gets a warning. */
const maxUnsentResults = 100;

/**
 * Warns of a transform that returns its results, and never sends any. A handler that takes the transaction may only be skipping
 * its first records, and return something by chance, as in `isOrder ? tx.send(…) : (customers[key] = value)`. Its warning
 * therefore waits for many such records, or for the end of the transform.
 */
export class UnsentResults {
  readonly #subject: string;
  readonly #takesTransaction: boolean;
  #hasSent = false;
  #count = 0;

  constructor(subject: string, takesTransaction: boolean) {
    this.#subject = subject;
    this.#takesTransaction = takesTransaction;
  }

  noteCall(sentRecords: number, returned: unknown): void {
    this.#hasSent ||= sentRecords > 0;
    if (this.#hasSent || !isResult(returned, this.#takesTransaction)) return;

    this.#count++;
    if (!this.#takesTransaction || this.#count === maxUnsentResults) this.warnIfAny();
  }

  warnIfAny(): void {
    if (this.#hasSent || this.#count === 0) return;
    warnOnce(`${this.#subject} has returned a value without sending anything, and that value is not stored; pass it to tx.send(topic, value)`);
  }
}

/** With the transaction at hand, a number or an instance of a class is more likely to come from `skipped++` or `seen.add(key)`. */
function isResult(returned: unknown, takesTransaction: boolean): boolean {
  return [returned].flat(2).some((value) => {
    if (value === undefined || value === null || typeof value === "boolean" || value instanceof Error) return false;
    if (!takesTransaction) return true;

    const isPlainObject = kindOf(value) === "Object" && Object.getPrototypeOf(Object.getPrototypeOf(value) ?? {}) === null;
    return isPlainObject || ArrayBuffer.isView(value) || (typeof value === "string" && value !== "");
  });
}
