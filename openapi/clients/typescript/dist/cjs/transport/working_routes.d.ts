/** The routes on which a request of this client has succeeded. */
export declare class WorkingRoutes {
    #private;
    noteSuccess(method: string, path: string): void;
    /** Tells whether a status, if it comes from a proxy, means that a route which has worked is missing for now. */
    isLost(method: string, path: string, status: number): boolean;
}
