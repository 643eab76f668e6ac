import assert from "node:assert/strict";
import { test } from "node:test";
import { parseSearch, quote } from "../static/status/conditions.js";

const selects = (text, contains, ...where) => assert.deepEqual(parseSearch(text, true), { selection: { contains, where } }, text);

test("lines of a mail log are texts", () => {
  for (const text of [
    "from=<anna@example.com>", "mail from <anna@example.com>", "from=anna@example.com", "from=<> size=512", "from <17@example.com>",
    "status=sent from=<anna@example.com>, to=<bert@example.com>", "public key <anna@example.com>", "a letter from Anna", "monkey=3",
  ]) {
    selects(text, text);
  }
  selects("from=<anna@example.com> key=mail", "from=<anna@example.com>", "key=mail");
});

test("quotes protect a text", () => {
  selects("msg=miss key=user:17", "msg=miss", "key=user:17");
  for (const [open, close] of ['""', "''", "“”", "„“", "‘’"]) {
    selects(`${open}msg=miss key=user:17${close}`, "msg=miss key=user:17");
  }
  selects('"key=a" key=b', "key=a", "key=b");
  selects('body:/line="a key=b" key=c', undefined, "body:/line=a key=b", "key=c");
  selects('" anna "', " anna ");
  assert.deepEqual(parseSearch('""', true), { selection: null });
});

test("a star in quotes is literal", () => {
  assert.deepEqual(parseSearch('key="star*"', true).selection, { contains: undefined, key: "star*", where: [] });
  selects("key=star*", undefined, "key=star*");
  selects('key="star*" key=b header:a="*"', undefined, "key=star**", "key=b", "header:a=**");
});

test("other quotes are part of the text", () => {
  for (const text of ['"type":"refund"', '"type": "refund"', 'say "hello"', '"open', "O'Brien's", 'msg="no key=3 here"']) {
    selects(text, text);
  }
  selects("O'Brien key=O'Hara", "O'Brien", "key=O'Hara");
});

test("a text that the page has quoted is found as it stands", () => {
  for (const text of ["key=a", 'msg="a b" key=c', `it's "x" key=c`, '"cus_17"', "from=yesterday"]) {
    selects(quote(text), text);
  }
  assert.equal(quote(`" ' ” key=a`), undefined);
});

test("conditions and times", () => {
  selects("key = cus_17 body:/first name=Anna S*", undefined, "key=cus_17", "body:/first name=Anna S*");
  selects("key=<17@example.com> header:a=", undefined, "key=<17@example.com>", "header:a=");
  assert.equal(parseSearch("anna from=2026-01-02T03:04:05Z", true).selection.from, "2026-01-02T03:04:05.000Z");
  assert.equal(parseSearch("from=1,700", false).selection.from, "1700");
});

test("mistakes are named", () => {
  for (const [text, mistake] of [
    ["key!=a", /not supported/], ["body:/amount < 9", /not supported/], ["body:/amount<9", /not supported/], ["from>=12:30", /not supported/],
    ["from=yesterday", /enter a time/], ["from=17", /partition's page/], ["from=12:30 from=12:31", /only once/],
  ]) {
    assert.match(parseSearch(text, true).mistake, mistake, text);
  }
});

test("a time must have one of the documented forms", () => {
  const from = (text) => parseSearch(`from=${text}`, true).selection?.from;
  const local = (...parts) => new Date(...parts).toISOString();
  assert.equal(from("2026-03-05"), local(2026, 2, 5));
  assert.equal(from("2026-03-05 9:07"), local(2026, 2, 5, 9, 7));
  assert.equal(from("2026-03-05T09:07:08.5"), local(2026, 2, 5, 9, 7, 8, 500));
  assert.equal(from("2026-03-05 09:07+01:00"), "2026-03-05T08:07:00.000Z");
  assert.equal(new Date(from("9:07:08")).toTimeString().slice(0, 8), "09:07:08");
  for (const text of [
    "05-03-2026", "05-03-2026 09:00", "05-03", "05-03 09:00", "26-03-05", "5.3.2026", "3/5/2026", "2026-03", "2026-3-5", "1-Mar",
    "2026-02-30", "2026-13-01", "2026-02-30T00:00:00Z", "24:00", "9:60", "9:5", "9:00 pm", "12:30 EST", "12:30+99:00", "2026-03-05 9", "",
  ]) {
    assert.match(parseSearch(`from=${text}`, true).mistake, /year, month, day/, text);
  }
});
