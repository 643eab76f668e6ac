import type { Dispatcher } from "./http1.js";
export declare function isPlainDispatcher(dispatcher: Dispatcher): boolean;
