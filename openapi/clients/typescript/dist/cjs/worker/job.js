"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.retainedOptions = void 0;
/** The options that workers read while they run. */
exports.retainedOptions = ["concurrency", "workers", "deadLetterTopic", "maxAttempts", "raw", "onError"];
