/** Returns the URL without its password, so that errors can show it, and the value of the header Authorization. */
export declare function connect(address: string, token?: string | Uint8Array): {
    base: string;
    authorization: string;
};
/** Returns the token in a text or in the bytes of a file, or "" if there is none. */
export declare function readToken(token: string | Uint8Array): string;
