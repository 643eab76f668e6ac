/**
 * Throws for a generator function, which `subject` names. Checking only the result would miss one that throws while it
 * destructures its parameters.
 */
export declare function refuseGeneratorFunction(callback: unknown, subject: string): void;
/**
 * Throws if a function has returned a generator, as a wrapper of a generator function does. It looks for a generator's methods,
 * because compilers for older targets replace generators with plain objects. Other iterators and streams lack `throw`.
 */
export declare function refuseReturnedGenerator(returned: unknown, subject: string): void;
