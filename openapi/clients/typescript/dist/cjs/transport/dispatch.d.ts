import { type Exchanged, type ExchangeOptions, type Init } from "./exchange.js";
import { type Dispatcher } from "./http1.js";
/** Returns the dispatcher that the global fetch uses, or undefined if requests have to go through that function. */
export declare function dispatcherBehindFetch(): Dispatcher | undefined;
/** Like `exchange`, but with a dispatcher. */
export declare function dispatch(dispatcher: Dispatcher, url: string, { method, headers, body }: Init, options: ExchangeOptions): Promise<Exchanged>;
