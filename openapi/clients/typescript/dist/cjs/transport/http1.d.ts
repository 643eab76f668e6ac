/** The part of a dispatcher that fetch uses. Dispatchers belong to undici, the HTTP library of Node.js. */
interface Dispatcher {
    dispatch(options: object, handler: object): boolean;
    readonly isMockActive?: boolean | undefined;
}
/** Returns the options that keep the global fetch from using HTTP/2 for `url`. In other runtimes, there are none. */
export declare function http1Options(url: string): {
    dispatcher?: Dispatcher;
};
export {};
