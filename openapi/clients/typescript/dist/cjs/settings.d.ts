/** Like JSON.stringify, but it warns of what becomes {}, such as a Map, and of NaN, which becomes null. */
export declare function stringifySettings(settings: object): string;
/** Throws if JSON would lose a condition of a push's filter. In a change, an undefined place may be meant to stay as it is. */
export declare function checkFilter(filter: unknown, { isChange }: {
    isChange: boolean;
}): void;
