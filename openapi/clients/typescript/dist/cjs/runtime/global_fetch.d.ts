/** Whose the global fetch is. */
type FetchKind = "node" | "other runtime" | "replaced";
export declare function kindOfGlobalFetch(): FetchKind;
export {};
