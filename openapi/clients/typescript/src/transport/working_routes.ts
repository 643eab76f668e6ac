// Distinguishes a proxy that has temporarily lost its route to the server from one that never had that route.
//
// Some proxies, such as Traefik, respond with 404 while the server restarts. They do the same if the URL is wrong, or if they
// block a route that the client can do without. A retry is therefore worthwhile only on a route that has worked.

/** 499 is what nginx and Traefik report for a connection that was closed. */
const noRouteStatuses = [404, 405, 421, 499];

/** Matches a collection in a path, followed by the name or number of one of its items. */
const itemOfCollection = /\/(topics|partitions|consumers|producers|keys)\/[^/]+/g;

/** Returns a request's route without its query, names and numbers. All topics then share their routes, so the set stays small. */
function routeOf(method: string, path: string): string {
  return `${method} ${path.replace(/\?.*/, "").replace(itemOfCollection, "/$1/*")}`;
}

/** The routes on which a request of this client has succeeded. */
export class WorkingRoutes {
  readonly #routes = new Set<string>();

  noteSuccess(method: string, path: string): void {
    this.#routes.add(routeOf(method, path));
  }

  /** Tells whether a status, if it comes from a proxy, means that a route which has worked is missing for now. */
  isLost(method: string, path: string, status: number): boolean {
    return noRouteStatuses.includes(status) && this.#routes.has(routeOf(method, path));
  }
}
