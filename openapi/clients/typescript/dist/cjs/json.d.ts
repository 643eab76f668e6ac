/**
 * Returns a unique name. It ends in the time, because programs that are restored from one snapshot may draw the same random
 * numbers.
 */
export declare function randomName(): string;
/** Like JSON.parse, but an integer beyond Number.MAX_SAFE_INTEGER becomes a bigint. */
export declare function parse(text: string): unknown;
/** Returns a deep copy of what `parse` has returned. structuredClone is many times slower. */
export declare function copyParsed(value: unknown): unknown;
/** Like JSON.stringify, but it writes every digit of an integer, and throws where content would be lost. */
export declare function stringify(value: unknown): string;
