// What a record says about itself: its key and value as text, and the type and id of its event.

/** @import { components } from "../../../openapi/clients/typescript/src/api.js" */
/** @typedef {components["schemas"]["StoredRecord"]} StoredRecord one that was read with values=base64 */

import { bytes } from "./format.js";
import { bytesOf, textOf } from "./values.js";

const longest = 80; // characters of a name or a description

const idHeaders = ["webhook-id", "x-github-delivery", "x-shopify-webhook-id"];
const typeHeaders = ["x-github-event", "x-shopify-topic", "x-gitlab-event"];

/** @type {(record: StoredRecord, names: string[]) => string | undefined} */
const header = (record, names) => record.headers.find((x) => names.includes(x.name.toLowerCase()))?.value;

// Control characters, the zero-width space, and all white space but the plain space.
const invisible = /[\p{Cc}\u200b]|[^\S ]/gu;

/**
 * Returns the key of a record for display; "" if it has none.
 * @param {StoredRecord} record
 * @returns {string}
 */
export function keyText({ key, keyBase64 }) {
  const text = key ?? (keyBase64 === undefined ? undefined : textOf(bytesOf(keyBase64)) ?? keyBase64);
  return text === undefined ? "" : quoteIfAmbiguous(text);
}

/**
 * Returns the headers of a record for display.
 * @param {StoredRecord} record
 * @returns {string}
 */
export function headersText({ headers }) {
  return headers.map((header) => `${header.name === "" ? '""' : header.name}: ${headerValue(header)}`).join(" · ");
}

/**
 * @param {{name: string, value: string}} header
 * @returns {string}
 */
function headerValue({ name, value }) {
  if (name === "oncelog-answer" && value.startsWith("oncelog-encrypted:")) {
    return "(encrypted; an admin sees it in the consumer's dead letters)";
  }
  return value === "" ? '""' : value;
}

/**
 * Returns a key as a JSON string if it could be mistaken for another one or for none, such as "anna " or "".
 * @param {string} text
 * @returns {string}
 */
function quoteIfAmbiguous(text) {
  const isAmbiguous = /^$|^[ "]| $| {2}/.test(text) || text.search(invisible) >= 0;
  if (!isAmbiguous) {
    return text;
  }
  return JSON.stringify(text).replace(invisible, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/**
 * Returns the value of a record as text, or else describes it.
 * @param {StoredRecord} record
 * @returns {string}
 */
export function valueText({ valueBase64 }) {
  const data = valueBase64 === undefined ? null : bytesOf(valueBase64);
  return data === null ? "deleted (null)" : textOf(data) ?? `${bytes(data.length)} of binary data`;
}

/**
 * Returns the id of a record's event, or else its record key; "" if it has neither.
 * @param {StoredRecord} record
 * @param {string} [eventID] as the record's story has it
 * @returns {string}
 */
export const eventName = (record, eventID) => shorten(eventID || header(record, idHeaders) || keyText(record));

/**
 * Returns whether a record is a webhook whose event id is in none of the well-known headers.
 * @param {StoredRecord} record
 * @returns {boolean}
 */
export const hidesEventID = (record) => header(record, ["oncelog-event"]) !== undefined && !header(record, idHeaders);

/**
 * Returns the type that a record's headers or its JSON value name; "" if there is none.
 * @param {StoredRecord} record
 * @returns {string}
 */
export const eventType = (record) => shorten(header(record, typeHeaders) || typeIn(valueText(record)));

/**
 * @param {string} value
 * @returns {string}
 */
function typeIn(value) {
  try {
    const body = JSON.parse(value);
    // Slack's own type is always event_callback.
    return [body.event?.type, body.type, body.event_type, body.eventType, body.event].find((type) => typeof type === "string") ?? "";
  } catch {
    return "";
  }
}

/**
 * Returns the beginning of a text that is too long for a name.
 * @param {string} text
 * @returns {string}
 */
export function shorten(text) {
  const characters = [...text.slice(0, 2 * longest + 2)];
  return characters.length > longest ? `${characters.slice(0, longest).join("")}…` : text;
}
