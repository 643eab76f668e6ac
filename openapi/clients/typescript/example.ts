import { Client } from "oncelog";

const log = new Client("http://127.0.0.1:8080");
await log.createTopic("orders");
await log.send("orders", { order: 17 }, { key: "anna" }); // it is on disk now, once
await log.send("orders", { order: 18 }, { key: "ben" });
for await (const record of log.read("orders")) {
  console.log(record.offset, record.key, record.value);
}
