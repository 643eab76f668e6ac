/** The names of the options that are copied into `Job.options`, because workers read them while they run. */
export const retainedOptions = ["concurrency", "workers", "deadLetterTopic", "maxAttempts", "raw", "onError"];
