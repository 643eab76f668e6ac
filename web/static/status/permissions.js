// What the page's token may do, and what the server can do. GET /limits tells both.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["Limits"]} Limits */
/** @typedef {"consume" | "inspect" | "admin"} Scope */
/** @typedef {"record" | "offset"} Unit */

import { get, token } from "./api.js";
import { h } from "./dom.js";
import { anotherToken } from "./view.js";

/** @type {Promise<Limits> | undefined} */
let limits;

/** @returns {Promise<Limits>} */
function readLimits() {
  limits ??= get("/limits").catch((error) => {
    limits = undefined;
    throw error;
  });
  return limits;
}

/**
 * Makes the page ask again, because the token or its permissions may have changed.
 * @returns {void}
 */
export function forgetPermissions() {
  limits = undefined;
}

/**
 * Returns whether the token has a scope for a topic. The scope admin includes the others.
 * @param {Scope} scope
 * @param {string} [topic] undefined: all topics
 * @returns {Promise<boolean>}
 */
export async function hasScope(scope, topic) {
  const { permissions = [] } = await readLimits();
  return permissions.filter((p) => p.scopes.includes(scope) || p.scopes.includes("admin"))
    .some((p) => (p.topicPrefix === undefined ? p.topic === topic : (topic ?? "").startsWith(p.topicPrefix)));
}

/**
 * Returns whether the token may change every consumer of a topic that it sees. With the scope inspect it also sees
 * those of other callers, and the API does not say which are its own.
 * @param {string} topic
 * @returns {Promise<boolean>}
 */
export async function mayChangeVisibleConsumers(topic) {
  return await hasScope("admin", topic) || (await hasScope("consume", topic) && !await hasScope("inspect", topic));
}

/**
 * Returns whether the server has a capability.
 * @param {string} capability
 * @returns {Promise<boolean>}
 */
export async function serverCan(capability) {
  return (await readLimits()).capabilities.includes(capability);
}

/**
 * Returns whether the server stores its records in Kafka.
 * @returns {Promise<boolean>}
 */
export async function isGateway() {
  return (await readLimits()).isGateway === true;
}

/**
 * Returns what a difference of two offsets counts. On Kafka, the markers of transactions and compacted records take
 * offsets too.
 * @returns {Promise<Unit>}
 */
export async function offsetUnit() {
  return await isGateway() ? "offset" : "record";
}

/**
 * Hides an element until the token's permissions are known. A server without access control allows everything.
 * @template {HTMLElement} Element
 * @param {Element} element
 * @returns {Element}
 */
export function hiddenWithToken(element) {
  element.hidden = token() !== "";
  return element;
}

/**
 * Returns a note that something needs a scope, with a button that asks for another token. It is hidden at first.
 * @param {"inspect" | "admin"} scope
 * @param {string | Node} what
 * @returns {HTMLElement}
 */
export function needsScope(scope, what) {
  const scopes = scope === "admin" ? scope : `${scope} or admin`;
  return h("p", { class: "muted small needs-admin", hidden: true }, what, ` needs a token with the ${scopes} scope. `, anotherToken());
}
