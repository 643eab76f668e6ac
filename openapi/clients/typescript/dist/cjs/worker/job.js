"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.retainedOptions = void 0;
/** The names of the options that are copied into `Job.options`, because workers read them while they run. */
exports.retainedOptions = ["concurrency", "workers", "deadLetterTopic", "maxAttempts", "raw", "onError"];
