/** Copies of one snapshot of a program may draw the same random numbers, so the name ends in the time. */
export declare function randomName(): string;
/** Like JSON.parse, but an integer beyond Number.MAX_SAFE_INTEGER becomes a bigint. */
export declare function parse(text: string): unknown;
/** Returns a deep copy of what `parse` has returned. structuredClone is many times slower. */
export declare function copyParsed(value: unknown): unknown;
/** Like JSON.stringify, but it writes every digit of an integer, and throws where content would be lost. */
export declare function stringify(value: unknown): string;
