/** The options that workers read while they run. */
export const retainedOptions = ["concurrency", "workers", "deadLetterTopic", "maxAttempts", "raw", "onError"];
