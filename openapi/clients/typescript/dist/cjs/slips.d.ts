/**
 * Prints a warning only once in a program, even if that creates a client for each request. The message is remembered before it is
 * printed, so a console.warn that sends records with the same mistake cannot loop.
 */
export declare function warnOnce(message: string): void;
/**
 * Converts the name of a topic or another resource to the string that the server gets. `kind` says what is named, for the error.
 *
 * The client keeps its state by name. Without this conversion, it would keep separate sequence numbers for the topics 17 and "17",
 * and the server would mistake a record of one for a retry of the other.
 */
export declare function nameOf(kind: string, name: unknown): string;
/** Returns an option as a number, or `fallback` if it is missing or is not a number. With NaN, a worker could wait forever. */
export declare function numberOption(option: string, given: unknown, fallback: number): number;
/** Refuses a value that a URL turns into another text, such as "null", "NaN", "1,2,3" or "[object Object]". */
export declare function refuseNonText(option: string, given: unknown): void;
/** Returns the built-in class of a value, such as "Map". Unlike instanceof, it also works for values from Jest's other realm. */
export declare const kindOf: (value: unknown) => string;
