/**
 * Prints a warning only once in a program, even if that creates a client for each request. The message is remembered before it is
 * printed, so a console.warn that sends records with the same mistake cannot loop.
 */
export declare function warnOnce(message: string): void;
/**
 * Returns a name as the server gets it. The client keeps its state by name, so it would otherwise number the records for 17 and
 * for "17" separately, and the server would mistake one for a retry of the other.
 */
export declare function nameOf(kind: string, name: unknown): string;
/** Returns an option's number, or `fallback` if it has none. With NaN, a worker could wait forever. */
export declare function numberOption(option: string, given: unknown, fallback: number): number;
/** Warns of a value that a URL turns into another text, such as "null", "1,2,3" or "[object Object]". */
export declare function warnOfNonText(option: string, given: unknown): void;
/** Returns the built-in class of a value, such as "Map". Unlike instanceof, it also works for values from Jest's other realm. */
export declare const kindOf: (value: unknown) => string;
