// The suite's own command line finds no tests when it is installed as a dependency.

import { runConformanceTests } from "@durable-streams/server-conformance-tests";

runConformanceTests({ baseUrl: process.env.ONCELOG_URL, longPollTimeoutMs: 60_000 });
