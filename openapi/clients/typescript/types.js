// Writes src/api.ts, the types of the HTTP API.
//   node types.js DOCUMENT    the path or the URL of the OpenAPI document
import { readFileSync, writeFileSync } from "node:fs";
import openapiTS, { astToString, COMMENT_HEADER } from "openapi-typescript";

/**
 * The document allows unknown members in answers, so that generated clients accept those of later releases. Types need no such
 * permission, and with it a misspelt member would compile.
 * @param {string} _name
 * @param {{ properties?: object, additionalProperties?: unknown } | null} value
 */
function closeObjects(_name, value) {
  return value?.properties && value.additionalProperties === true ? { ...value, additionalProperties: false } : value;
}

const source = process.argv[2];
const text = /^https?:/.test(source) ? await (await fetch(source)).text() : readFileSync(source, "utf8");
const types = await openapiTS(JSON.parse(text, closeObjects));
writeFileSync(new URL("src/api.ts", import.meta.url), COMMENT_HEADER + astToString(types));
