/** Like JSON.stringify, but it refuses what becomes {}, such as a Map, and NaN, which becomes null. */
export declare function stringifySettings(settings: object): string;
/**
 * Throws if JSON would lose a condition of a push's filter. In `updatePush` (`isChange`), an undefined condition only gets a
 * warning, because the caller may mean to leave that condition as it is.
 */
export declare function checkFilter(filter: unknown, { isChange }: {
    isChange: boolean;
}): void;
