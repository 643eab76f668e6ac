// Keeps the forms of the API page short, and their requests plain. It edits only the page's own copy of the OpenAPI
// document.

/**
 * @typedef {{name: string, required?: boolean, description: string, example?: unknown, schema: Record<string, unknown>, "x-folded"?: number}} Parameter
 * @typedef {{description: string, parameters: Parameter[], requestBody: {description: string, content: Record<string, {example: unknown}>}}} Operation
 * @typedef {{getIn(path: string[]): unknown, deleteIn(path: string[]): ImmutableMap}} ImmutableMap
 * @typedef {{Fragment: unknown, createElement(...args: unknown[]): unknown, useState(first: boolean): [boolean, (next: boolean) => void]}} React
 */

const shortBatch = { pid: 0, epoch: 0, baseSeq: 0, records: [{ value: "a" }, { value: "b" }, { value: "c" }] };

/**
 * Edits an OpenAPI document in place, for a Swagger UI that has {@link formsPlugin}.
 * @param {{paths: Record<string, Record<string, Operation>>}} spec
 */
export function simplifyForms(spec) {
  const operations = Object.values(spec.paths).flatMap((methods) => Object.values(methods));
  for (const parameter of operations.flatMap((operation) => operation.parameters ?? [])) {
    moveToDescription(parameter, "default", "Default");
    if (parameter.name === "Prefer") {
      moveToDescription(parameter, "example", "Example"); // wait=0 would turn reordering off
    }
  }

  const appendBatch = spec.paths["/topics/{topic}/partitions/{partition}/batches"].post;
  appendBatch.requestBody.content["application/json"].example = structuredClone(shortBatch);
  appendBatch.requestBody.description = "The records. Get a producer id first, and this page fills in `pid`.";
  for (const operation of [appendBatch, spec.paths["/topics/{topic}/records"].post]) {
    foldDescription(operation);
    foldParameters(operation);
  }
}

/**
 * @typedef {object} SwaggerUI
 * @property {{requestBodyValue(path: string, method: string): unknown}} oas3Selectors
 * @property {{setRequestBodyValue(change: {value: string, pathMethod: string[]}): void}} oas3Actions
 */

/**
 * Puts a new producer id into the bodies of the forms that have been opened, which no longer follow the document's
 * examples. All else that the user has typed stays, including any other id.
 * @param {SwaggerUI} ui
 * @param {{paths: Record<string, Record<string, Operation>>}} spec
 * @param {number} old
 * @param {number} pid
 */
export function replaceProducerID(ui, spec, old, pid) {
  const oldField = new RegExp(`("pid"\\s*:\\s*)${old}\\b`, "g");
  for (const [path, methods] of Object.entries(spec.paths)) {
    for (const method of Object.keys(methods)) {
      const body = ui.oas3Selectors.requestBodyValue(path, method);
      if (typeof body === "string") {
        ui.oas3Actions.setRequestBodyValue({ value: body.replace(oldField, (_, name) => name + pid), pathMethod: [path, method] });
      }
    }
  }
}

/**
 * Swagger UI fills a field with its schema's default or example, and then sends that. This leaves the field empty.
 * @param {Parameter} parameter
 * @param {string} keyword of the schema
 * @param {string} label
 */
function moveToDescription(parameter, keyword, label) {
  if (keyword in parameter.schema) {
    parameter.description += `\n\n${label}: \`${parameter.schema[keyword]}\``;
    delete parameter.schema[keyword];
  }
}

/**
 * Puts all but the first sentence of a description behind a click.
 * @param {Operation} operation
 */
function foldDescription(operation) {
  operation.description = operation.description.replace(/\.\s+(.+)/s, ".\n\n<details><summary>Retries, formats and other details</summary>\n\n$1\n\n</details>");
}

/**
 * Moves the parameters that the example does not need to the end, and marks the first of them with their number.
 * @param {Operation} operation
 */
function foldParameters(operation) {
  const needed = operation.parameters.filter((p) => p.required || p.example !== undefined);
  const folded = operation.parameters.filter((p) => !needed.includes(p));
  folded[0]["x-folded"] = folded.length;
  operation.parameters = [...needed, ...folded];
}

/**
 * Adds a button above the first folded parameter. docs.css hides the rows after it until it is pressed.
 * @param {unknown} Row Swagger UI's component
 * @param {{React: React}} system
 * @returns {(props: {rawParam: ImmutableMap}) => unknown}
 */
function withFoldButton(Row, { React }) {
  const h = React.createElement;
  return function ParameterRow(props) {
    const [open, setOpen] = React.useState(false);
    const folded = props.rawParam.getIn(["x-folded"]);
    if (folded === undefined) {
      return h(Row, props);
    }

    const button = h("button", { type: "button", className: "btn", "aria-expanded": open, onClick: () => setOpen(!open) },
      `${open ? "Hide" : "Show"} ${folded} optional parameters`);
    return h(React.Fragment, null, h("tr", { className: "fold" }, h("td", { colSpan: 2 }, button)), h(Row, props));
  };
}

/**
 * Leaves the Accept header out of a curl command if it changes nothing. The server sends JSON by default.
 * @param {unknown} Curl Swagger UI's component
 * @param {{React: React}} system
 * @returns {(props: {request: ImmutableMap}) => unknown}
 */
function withoutDefaultAccept(Curl, { React }) {
  const accept = ["headers", "accept"];
  return ({ request, ...props }) => {
    const isDefault = ["*/*", "application/json"].includes(String(request.getIn(accept)));
    return React.createElement(Curl, { ...props, request: isDefault ? request.deleteIn(accept) : request });
  };
}

/** The plugin for Swagger UI that shows what {@link simplifyForms} has prepared. */
export const formsPlugin = {
  wrapComponents: { parameterRow: withFoldButton, curl: withoutDefaultAccept },

  /**
   * Keeps the example of a batch on one line. Swagger UI would indent it to 16 lines.
   * @this {{fn: {getSampleSchema(...args: unknown[]): unknown}}}
   */
  afterLoad() {
    const original = this.fn.getSampleSchema;
    this.fn.getSampleSchema = (schema, mediaType, config, example) => {
      const oneLine = JSON.stringify(example);
      const isShortBatch = oneLine?.includes(JSON.stringify(shortBatch.records));
      return isShortBatch ? oneLine : original(schema, mediaType, config, example);
    };
  },
};
