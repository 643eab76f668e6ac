type TokenResult = string | Uint8Array | null | undefined;
export type TokenFunction = () => TokenResult | PromiseLike<TokenResult>;
export declare class TokenSource {
    #private;
    constructor(tokenFunction: TokenFunction);
    /**
     * Returns the current token. Once the function has worked, a failure is retried like an outage of the server. Before
     * that, its cause is more likely a wrong setting, which the program should learn of at once.
     */
    current(signal: AbortSignal | undefined): Promise<string>;
}
export {};
